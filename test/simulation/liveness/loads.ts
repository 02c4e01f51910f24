/** Programs that only put load on the cluster. */
import { pause, type ProgramWorld } from '../programs.ts';
import { programNumbers, startClient } from './users.ts';

/** The snapshot takes 6 s. Writes use about a fifth of the link, so several times the retained log is written meanwhile. */
export const returning = {
  logRetainBytes: 20_000,
  stateBytes: 480_000,
  linkBytesPerSecond: 80_000,
  writtenBytesPerSecond: 12_000,
  downMs: 4000,
} as const;

const storedValues = 24;
const writesPerSecond = 2;

export const fillAndKeepWriting = async (world: ProgramWorld): Promise<void> => {
  const { client, life } = startClient(world, 'writer', programNumbers.load);
  for (let at = 0; at < storedValues; at += 1)
    await client.resolve(`stored/${at}`, new Uint8Array(returning.stateBytes / storedValues));
  const random = world.random('written values');
  for (;;) {
    await client.resolve('busy', random.bytes(returning.writtenBytesPerSecond / writesPerSecond), {
      supersede: true,
    });
    await pause(world.time, life, 1000 / writesPerSecond);
  }
};
