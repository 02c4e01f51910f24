/** Compares the servers' states at the end of a run. What clients saw is judged by `test/history`. */
import { createHash } from 'node:crypto';
import type { Client } from '../../src/client/index.ts';
import { eventually } from '../support/process-cluster.ts';
import type { LoadReport } from './load.ts';
import type { ChaosServers } from './servers.ts';

const checkTimeoutMs = 30_000;
const readingsMax = 3;
const examplesMax = 5;

interface ServerState {
  readonly revision: number;
  readonly keys: number;
  readonly digest: string;
  readonly values: ReadonlyMap<string, string>;
}

/** The state of one server, read through a stale listing. */
const stateOf = async (client: Client): Promise<ServerState> => {
  const hash = createHash('sha256');
  const values = new Map<string, string>();
  const { revision } = await client.list('**', { stale: true, limit: 1, timeoutMs: checkTimeoutMs });
  const all = client.listAll('**', { values: true, stale: true, limit: 1000, timeoutMs: checkTimeoutMs });
  for await (const future of all) {
    const value = future.value === undefined ? undefined : Buffer.from(future.value).toString();
    if (value !== undefined) values.set(future.key, value);
    hash.update(JSON.stringify({ ...future, value }));
  }
  return { revision, keys: values.size, digest: hash.digest('hex').slice(0, 16), values };
};

/** Waits until all servers have applied the same entries. */
const settled = async (servers: ChaosServers): Promise<void> => {
  await eventually(
    'all servers have applied the same',
    async () => {
      const applied = await Promise.all(
        servers.present.map((id) => servers.processes.metric(id, 'futurestore_applied_index')),
      );
      return applied.every((index) => index !== undefined && index === applied[0]);
    },
    checkTimeoutMs,
  );
};

const lost = (id: number, state: ServerState, acknowledged: LoadReport['acknowledged']): string[] => {
  const missing = acknowledged.filter(([key, value]) => state.values.get(key) !== value);
  if (missing.length === 0) return [];
  const some = missing.slice(0, examplesMax).map(([key]) => key);
  return [`server ${id} lost ${missing.length} acknowledged futures: ${some.join(', ')}`];
};

/** Each running server must serve, have every acknowledged write, and have the same state as the others. */
export const checkEnd = async (servers: ChaosServers, load: LoadReport): Promise<string[]> => {
  const violations: string[] = [];
  const clients = new Map<number, Client>();
  try {
    for (const id of servers.present) {
      const client = await servers.processes.connect({ server: id });
      clients.set(id, client);
      await client.resolve(`end/${id}`, 'served', { timeoutMs: checkTimeoutMs });
      await client.get(`end/${id}`, { timeoutMs: checkTimeoutMs });
    }
    const states = new Map<number, ServerState>();
    // The session of a killed command may expire while the states are read. A real difference stays.
    for (let attempt = 0; attempt < readingsMax; attempt += 1) {
      await settled(servers);
      for (const [id, client] of clients) states.set(id, await stateOf(client));
      if (new Set([...states.values()].map(({ revision, digest }) => `${revision} ${digest}`)).size === 1)
        break;
    }
    for (const [id, state] of states) violations.push(...lost(id, state, load.acknowledged));
    const told = [...states].map(
      ([id, { revision, digest }]) => ({ id, state: `revision ${revision}, digest ${digest}` }) as const,
    );
    if (new Set(told.map(({ state }) => state)).size > 1) {
      violations.push(
        `the servers differ: ${told.map(({ id, state }) => `server ${id}: ${state}`).join('; ')}`,
      );
    }
  } catch (error) {
    violations.push(`not every server serves in the end: ${String(error)}`);
  }
  return violations;
};
