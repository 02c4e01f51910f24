/** The end of a run, after which the checker demands that every reader has the latest state and every await has ended. */
import { resolveOperation } from '../../src/client/index.ts';
import type { Follower } from './followers.ts';
import type { Recorder } from './recorder.ts';

const restWithinMs = 60_000;
const lookEveryMs = 50;

/**
 * Lists the directories, so that the history has their final state, and writes one last key into each. Then waits until each follower
 * has one of these, and until `isDone`. If that takes too long, the checker reports what is missing.
 */
export const rest = async (
  recorder: Recorder,
  directories: readonly string[],
  followers: readonly Follower[],
  isDone: () => boolean = () => true,
): Promise<void> => {
  const { history, nowMs, sleep } = recorder.stage;
  for (const directory of directories) await recorder.list(`${directory}/**`);
  const lastKeys = directories.map((directory) => `${directory}/end`);
  const written = await recorder.write(lastKeys.map((key) => resolveOperation(key, 'end')));
  if (written === undefined) throw new Error('the healed cluster has not acknowledged the last write');
  await sleep(1);
  const sinceMs = nowMs();
  const hasEnded = (): boolean => isDone() && followers.every(({ has }) => lastKeys.some(has));
  while (!hasEnded() && nowMs() < sinceMs + restWithinMs) await sleep(lookEveryMs);
  history.push({ kind: 'rest', sinceMs });
};
