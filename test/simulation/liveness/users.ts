/** The two ways in which a program uses the store: with the client library, or through its node's relay. Both have default timing. */
import { Client, FuturestoreError, type ClientOptions } from '../../../src/client/index.ts';
import { protobufCodec } from '../../../src/protocol/index.ts';
import { clientEnvironment } from '../client-environment.ts';
import { Life } from '../clock.ts';
import { request } from '../fleet/local-requests.ts';
import { FleetNode, usualRebootMs } from '../fleet/node.ts';
import { agentOfProgram, pause, type Program, type ProgramWorld } from '../programs.ts';

export interface User {
  readonly name: string;
  readonly life: Life;
  readonly client: () => Pick<Client, 'state' | 'subscribe'>;
  readonly write: (key: string, value: string) => Promise<unknown>;
  readonly read: (key: string) => Promise<Uint8Array | undefined>;
  readonly await: (key: string) => Promise<unknown>;
  /** Declares a future that is rejected if the user is taken for lost. */
  readonly promise: (key: string) => Promise<unknown>;
}

/** The numbers of the programs (programs.ts). Clients with the same number have the same principal. */
export const programNumbers = {
  probe: 0,
  relays: [1, 2],
  worker: 3,
  listener: 4,
  command: 5,
  load: 6,
} as const;

const retryMs = 100;
/** Longer than any run. */
const relayTimeoutMs = 600_000;

export const startClient = (
  { plan, network, endpoints, random, trace }: ProgramWorld,
  name: string,
  number: number,
  options: Partial<ClientOptions> = {},
): Program => {
  const life = new Life(name);
  const agent = agentOfProgram(plan, number);
  const client = new Client(
    {
      endpoints,
      name,
      onStateChange: (state) => trace.say(`${name} is ${describeState(state)}`),
      ...options,
    },
    clientEnvironment(network, agent, life, random(name), protobufCodec),
  );
  return { life, client, agent };
};

export const describeState = (state: Client['state']): string => {
  if (state.kind === 'connected') return `connected to server ${state.server.serverId}`;
  if (state.kind === 'connecting') return `connecting to ${state.endpoint}`;
  return `${state.kind}: ${(state.kind === 'waiting' ? state.lastError : state.error).message}`;
};

export const libraryUser = ({ life, client }: Program): User => ({
  name: life.name,
  life,
  client: () => client,
  write: (key, value) => client.resolve(key, value, { supersede: true }),
  read: async (key) => (await client.get(key))?.value,
  await: (key) => client.await(key),
  promise: (key) => client.declare(key),
});

export const relayUser = async (
  world: ProgramWorld,
  number: number,
  sessionGraceMs: number,
): Promise<User> => {
  const { time } = world;
  const plan = { wallOffsetMs: 0, sessionGraceMs, queueEntriesMax: 1000, meanRebootMs: usualRebootMs };
  const node = new FleetNode(world, number, plan, { started: () => undefined, finished: () => undefined });
  node.powerOn();
  while (node.process?.served === undefined) await pause(time, time.world, retryMs);
  const { served, life } = node.process;
  const { signal } = new AbortController();
  const ask = async (path: string, body: object): Promise<Readonly<Record<string, unknown>>> => {
    const answer = await request(node.process, path, body, signal);
    if (answer !== undefined && 'error' in answer) throw answer.error;
    if (answer?.status !== 200) throw new Error(`${path} was answered with ${JSON.stringify(answer)}`);
    return answer.body;
  };
  const committed = { wait: 'committed', timeout_ms: relayTimeoutMs };
  return {
    name: life.name,
    life,
    client: () => served.uplink.client,
    write: (key, value) => ask('/v1/resolve', { key, value, supersede: true, ...committed }),
    // A relay without a server answers from its cache, or refuses at once. Neither counts as served.
    read: async (key) => {
      for (; ; await pause(time, life, retryMs)) {
        try {
          const { future, fromCache } = await served.reads.get(key, false, { signal });
          if (!fromCache) return future?.value;
        } catch (error) {
          if (!(error instanceof FuturestoreError && error.code === 'UNAVAILABLE')) throw error;
        }
      }
    },
    await: (key) => ask('/v1/await', { keys: [key], timeout_ms: relayTimeoutMs }),
    promise: async (key) => {
      const { lifeline } = await ask('/v1/lifeline', {});
      return ask('/v1/declare', { key, lifeline, ...committed });
    },
  };
};
