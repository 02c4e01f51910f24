/** Finds the number above which a restored cluster starts its generations. A future at or below it comes from the snapshot. */
import type { AnswerBody, Welcome } from '../protocol/index.ts';
import { toRestoreFloor } from './answers.ts';
import type { ClientState } from './options.ts';

/** Each restore starts the next epoch. */
export const firstEpoch = 1;

/** The floor cannot change during a connection, because a restore stops all servers. */
const floors = new WeakMap<Welcome, number>();

/** 0 if the cluster was never restored. */
export async function restoreFloorOf(
  state: ClientState,
  askClock: (convert: (body: AnswerBody) => number) => Promise<number>,
): Promise<number> {
  if (state.kind !== 'connected') return askClock(toRestoreFloor);
  if (state.server.epoch === firstEpoch) return 0;
  const floor = floors.get(state.server) ?? (await askClock(toRestoreFloor));
  floors.set(state.server, floor);
  return floor;
}
