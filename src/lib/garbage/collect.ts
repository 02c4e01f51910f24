/** Runs V8's garbage collector on demand. */
import { runInNewContext } from 'node:vm';
import { setV8Flags } from './v8-flags.ts';

type Collector = (options?: object) => void;

/** Returns V8's `gc` function. The flag stays set, because another thread may have set it and not yet fetched the function. */
const exposeCollector = (): Collector => {
  setV8Flags('exposeCollector');
  const collect: unknown = runInNewContext('globalThis.gc');
  return typeof collect === 'function' ? (collect as Collector) : () => undefined;
};

/**
 * Runs a full collection, which an idle process would not do for a long time. `allPages` also releases the young generation's pages,
 * and takes twice as long.
 */
export const collectGarbage = (allPages = false): void => {
  const collect = exposeCollector();
  if (allPages) collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  else collect();
};

let cachedCollector: Collector | undefined;

/** Takes less than a millisecond. */
export const collectYoungGarbage = (): void => (cachedCollector ??= exposeCollector())({ type: 'minor' });
