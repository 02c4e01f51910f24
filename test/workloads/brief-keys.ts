/** Among keys with TTLs of 1 to 99 ms, one is always undecided. They must hold back no mirror, resume or list of their directory. */
import { FuturestoreError, resolveOperation, type Client } from '../../src/client/index.ts';
import type { Stage } from './recorder.ts';

/** Readers are held back if their connection commits for this long without serving them. A real machine may be busy. */
const patienceMsOf = ({ isWallClock }: Stage): number => (isWallClock === true ? 8000 : 1000);
/** A slower write has met a fault, which has delayed the readers too. */
const writeMsMax = 100;
const ttlsMs = Array.from({ length: 50 }, (_, at) => 2 * at + 1);
const timeoutMs = 120_000;

const connectionOf = ({ state }: Client): object | undefined =>
  state.kind === 'connected' ? state.server : undefined;

/** A fault may fail any of these requests. The trial then proves nothing. */
const unlessFault = (error: unknown): void => {
  if (!(error instanceof FuturestoreError)) throw error;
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
export const readBesideBriefKeys = async (stage: Stage, client: Client, directory: string): Promise<void> => {
  const ending = new AbortController();
  const write = (): Promise<unknown> =>
    client.batch(
      ttlsMs.map((ttlMs) =>
        resolveOperation(`${directory}/${ttlMs}`, `${stage.nowMs()}`, { ttlMs, supersede: true }),
      ),
      { timeoutMs },
    );
  try {
    await write();
    const connection = connectionOf(client);
    const waiting = startReaders(ending.signal, client, `${directory}/*`);
    for (let writingMs = 0; waiting.size > 0 && connectionOf(client) === connection;) {
      if (writingMs > patienceMsOf(stage))
        throw new Error(`keys with short TTLs have held back a ${[...waiting].join(' and a ')}`);
      const sinceMs = stage.nowMs();
      await write();
      writingMs += Math.min(stage.nowMs() - sinceMs, writeMsMax);
    }
  } catch (error) {
    unlessFault(error);
  } finally {
    ending.abort();
  }
};
