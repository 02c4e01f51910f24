/** Scripted requests to the healed cluster, for rules that the agents' random requests hardly ever test. */
import assert from 'node:assert/strict';
import { Client, resolveOperation } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import { AgentNetwork } from './agent-network.ts';
import { operatorOf } from './agent-policies.ts';
import { clientEnvironment } from './client-environment.ts';
import { Life } from './clock.ts';
import { pause, surely } from './programs.ts';
import { Random } from './random.ts';
import type { World } from './world.ts';

interface Probe {
  readonly client: Client;
  readonly life: Life;
  readonly session: string;
}

/** Starts a client, which opens a new session or resumes the session `id`. */
const connect = ({ plan, machines, agentNetwork }: World, name: string, id?: string): Promise<Probe> =>
  new Promise((resolve) => {
    const life = new Life(name);
    const client: Client = new Client(
      {
        name,
        endpoints: machines.map(({ member }) => AgentNetwork.endpointOf(member.place)),
        sessionGraceMs: 600_000,
        connectTimeoutMs: 3000,
        session: {
          ...(id !== undefined && { id }),
          opened: (session) => resolve({ client, life, session }),
          lost: () => undefined,
        },
      },
      clientEnvironment(
        agentNetwork,
        operatorOf(plan.agents.length),
        life,
        new Random(plan.seed, name),
        protobufCodec,
      ),
    );
  });

/** The agents all await one pattern, so each new await would also wake a forgotten one. This await has its pattern to itself. */
const patternAwaitIsWoken = async (world: World): Promise<void> => {
  const { client, life } = await connect(world, 'pattern probe');
  const awaited = client.awaitMany('probe/pattern/*', { atLeast: 1 });
  await pause(world.time, life, 300);
  await surely(world.time, life, () => client.resolve('probe/pattern/1', 'value'));
  await awaited;
  await client.close();
};

/** A process that starts from an old copy of its data uses a sequence number again, for another write. */
const reusedNumberIsRefused = async (world: World): Promise<void> => {
  const original = await connect(world, 'original probe');
  const name = { session: original.session, sequence: 1 };
  await original.client.batch([resolveOperation('probe/first', 'value')], { name });
  original.life.alive = false;
  world.agentNetwork.agentGone(operatorOf(world.plan.agents.length), false);

  const { client } = await connect(world, 'restored probe', original.session);
  await assert.rejects(client.batch([resolveOperation('probe/second', 'value')], { name }), {
    code: 'STALE_REQUEST',
  });
  await client.close();
};

/** Replaces values while they expire one after the other, so that an expiry of an old value follows the write in the log. */
const lateExpiryIsIgnored = async (world: World): Promise<void> => {
  const { client, life } = await connect(world, 'expiry probe');
  const keys = Array.from({ length: 30 }, (_, at) => `probe/expiry/${at}`);
  const dayMs = 86_400_000;
  await client.batch(keys.map((key, at) => resolveOperation(key, 'old', { ttlMs: 300 + 2 * at })));
  await pause(world.time, life, 300);
  await client.batch(keys.map((key) => resolveOperation(key, 'new', { supersede: true, ttlMs: dayMs })));
  await pause(world.time, life, 100);
  const { futures } = await client.list('probe/expiry/*');
  assert.equal(
    futures.filter(({ state }) => state === 'resolved').length,
    keys.length,
    'a new value has expired',
  );
  await client.close();
};

export const runProbes = (world: World): Promise<unknown> =>
  Promise.all([patternAwaitIsWoken(world), reusedNumberIsRefused(world), lateExpiryIsIgnored(world)]);
