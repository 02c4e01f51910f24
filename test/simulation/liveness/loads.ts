/** Programs that only put load on the cluster. */
import { FuturestoreError } from '../../../src/client/index.ts';
import { AgentNetwork } from '../agent-network.ts';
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

const floodClients = 3;
const floodBytesInFlight = 3_000_000;

export const flood = (world: ProgramWorld, valueBytes: number): Promise<unknown> => {
  const writers = Array.from({ length: floodClients }, (_, at) => {
    const { client } = startClient(world, `flooder ${at + 1}`, programNumbers.load);
    return Array.from(
      { length: Math.ceil(floodBytesInFlight / floodClients / valueBytes) },
      async (_item, first) => {
        for (let count = first; ; count += 1)
          await client.resolve(`flood/${at}`, new Uint8Array(valueBytes).fill(count), { supersede: true });
      },
    );
  });
  return Promise.all(writers.flat());
};

export const upload = async (world: ProgramWorld, server: number, valueBytes: number): Promise<void> => {
  const endpoints = [AgentNetwork.endpointOf(server)];
  const { client } = startClient(world, 'uploader', programNumbers.load, { endpoints });
  await client.resolve('upload', world.random('uploaded value').bytes(valueBytes));
};

/** The lowest size limit of the servers. */
export const hoardingLimitBytes = 2_000_000;
const hoardedBytes = 20_000;

/** Takes all the room that it can get, at last with empty values. */
export const hoard = async (world: ProgramWorld): Promise<void> => {
  const { client } = startClient(world, 'hoarder', programNumbers.load);
  let heldBytes = 0;
  for (const bytes of [hoardedBytes, 0]) {
    const writes = Array.from({ length: (2 * hoardingLimitBytes) / hoardedBytes }, (_, at) =>
      client.resolve(`hoard/${bytes}/${at}`, new Uint8Array(bytes)),
    );
    for (const outcome of await Promise.allSettled(writes)) {
      if (outcome.status === 'fulfilled') heldBytes += bytes;
      else if (!(outcome.reason instanceof FuturestoreError && outcome.reason.code === 'QUOTA_EXCEEDED'))
        throw outcome.reason;
    }
  }
  const share = heldBytes / hoardingLimitBytes;
  if (share < 0.7 || share > 0.85) throw new Error(`one principal got ${share} of the size limit`);
  await client.delete(`hoard/${hoardedBytes}/0`);
};
