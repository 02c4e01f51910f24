/** A key whose TTL is shorter than a commit is always undecided. It must hold back no mirror, resume or list of its directory. */
import { FuturestoreError, type Client } from '../../src/client/index.ts';
import type { Stage } from './recorder.ts';

/** Readers are held back if they take longer than both of these, on a connection that commits all the while. */
const patience = { writes: 30, ms: 8000 };
const renewalsUnderWayMax = 50;
const timeoutMs = 120_000;

const connectionOf = ({ state }: Client): object | undefined =>
  state.kind === 'connected' ? state.server : undefined;

/** A fault may fail any of these requests. The trial then proves nothing. */
const unlessFault = (error: unknown): void => {
  if (!(error instanceof FuturestoreError)) throw error;
};

const renewUntil = async (signal: AbortSignal, stage: Stage, client: Client, key: string): Promise<void> => {
  const underWay: Promise<unknown>[] = [];
  for (let count = 0; !signal.aborted; count += 1) {
    underWay.push(
      client.resolve(key, `${count}`, { ttlMs: 1, supersede: true, timeoutMs }).catch(unlessFault),
    );
    if (underWay.length > renewalsUnderWayMax) await underWay.shift();
    await stage.sleep(1);
  }
  await Promise.all(underWay);
};

/** Starts the readers. The result has the names of those that have not been served yet. */
const startReaders = (signal: AbortSignal, client: Client, pattern: string): ReadonlySet<string> => {
  const waiting = new Set<string>();
  const start = (name: string, read: () => Promise<unknown>): void => {
    waiting.add(name);
    void read()
      .catch(unlessFault)
      .then(() => waiting.delete(name));
  };
  start('list', () => client.list(pattern, { signal, timeoutMs }));
  start('mirror', async () => {
    for await (const { isCurrent } of client.mirror(pattern, { signal })) if (isCurrent) break;
  });
  start('resumed subscription', async () => {
    const first = client.subscribe(pattern, { signal });
    for await (const { kind } of first) if (kind === 'caught_up') break;
    const from = first.position;
    for await (const { kind } of client.subscribe(pattern, { signal, ...(from && { from }) }))
      if (kind === 'caught_up') break;
  });
  return waiting;
};

/** Throws if a reader is held back. */
export const readBesideBriefKey = async (stage: Stage, client: Client, directory: string): Promise<void> => {
  const ending = new AbortController();
  const renewing = renewUntil(ending.signal, stage, client, `${directory}/brief`);
  const write = (): Promise<unknown> =>
    client.resolve(`${directory}/steady`, `${stage.nowMs()}`, { supersede: true, timeoutMs });
  try {
    await write();
    const [connection, sinceMs] = [connectionOf(client), stage.nowMs()];
    const waiting = startReaders(ending.signal, client, `${directory}/*`);
    for (let writes = 0; waiting.size > 0 && connectionOf(client) === connection; writes += 1) {
      if (writes > patience.writes && stage.nowMs() - sinceMs > patience.ms)
        throw new Error(`a key with a short TTL has held back a ${[...waiting].join(' and a ')}`);
      await write();
    }
  } catch (error) {
    unlessFault(error);
  } finally {
    ending.abort();
    await renewing;
  }
};
