/**
 * Keeps the relay's memory use low, because one runs on every node and is mostly idle. Without this, it would use twice the
 * memory after a few thousand requests. Requests are no slower, because V8 seldom optimises code that runs so rarely.
 */
import process from 'node:process';
import { setFlagsFromString } from 'node:v8';
import { collectGarbage, onBulkStreaming } from '../../lib/garbage/index.ts';
import { releaseProgramPages } from './program-pages.ts';

const set = (...flags: readonly string[]): void => {
  for (const flag of flags) setFlagsFromString(flag);
};

const lookEveryMs = 5_000;
/** The processor time in between. A relay that has nothing to do needs far less. */
const restingMsMax = 50;
/** Work that always stays below that leaves garbage too: some megabytes in this much processor time. */
const lightWorkMsMax = 1000;
/** V8 gives back some pages with each of them. */
const collectionsAtRest = 3;

const processorMs = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
};

/** V8 collects while there is work, and could then keep the garbage of the last minutes for hours. */
export const collectAtRest = (collect: () => void, usedMs = processorMs): void => {
  let collectionsLeft = collectionsAtRest;
  let beforeMs = usedMs();
  let collectedAtMs = beforeMs;
  setInterval(() => {
    const nowMs = usedMs();
    const isResting = nowMs - beforeMs <= restingMsMax;
    if (!isResting || nowMs - collectedAtMs > lightWorkMsMax) collectionsLeft = collectionsAtRest;
    if (isResting && collectionsLeft > 0) {
      collectionsLeft -= 1;
      collect();
      collectedAtMs = usedMs();
    }
    beforeMs = usedMs();
  }, lookEveryMs).unref();
};

const interpreted = ['--no-opt', '--no-maglev', '--no-sparkplug'];
const hasMaglev = Number.parseInt(process.versions.node, 10) >= 24;
const compiled = ['--opt', '--sparkplug', ...(hasMaglev ? ['--maglev'] : [])];

/** To be called before the relay's modules are loaded. */
export const staySmall = (): void => {
  // No machine code, and no more room for new objects than at the start. What is garbage by the end of the start is collected at
  // once, before the heap grows.
  set(...interpreted, '--semi-space-growth-factor=1', '--gc-global');
  let isFast = false;
  // Until the next rest: with the settings above, a large transfer would take more than twice the processor time.
  onBulkStreaming(() => {
    if (!isFast) set(...compiled, '--no-gc-global', '--heap-growing-percent=150');
    isFast = true;
  });
  collectAtRest(() => {
    if (isFast) set(...interpreted, '--heap-growing-percent=0');
    isFast = false;
    // Functions that ran only once are compiled again if they are needed. Objects are moved together, which frees half-used pages.
    set('--no-gc-global', '--stress-flush-code', '--compact-on-every-full-gc');
    collectGarbage(true);
    set('--no-stress-flush-code', '--no-compact-on-every-full-gc');
    releaseProgramPages();
  });
};
