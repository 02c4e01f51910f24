/** Every V8 flag that the product sets at run time. A flag applies to all threads of the process. */
import { setFlagsFromString } from 'node:v8';

const jitOff = ['--no-opt', '--no-maglev', '--no-sparkplug'];
const jitOn = ['--opt', '--sparkplug', '--maglev'];

const flagsByPurpose = {
  /** Makes `gc()` available in new contexts. */
  exposeCollector: ['--expose-gc'],
  /** Makes V8's `%` functions available to new scripts. */
  exposeIntrinsics: ['--allow-natives-syntax'],
  /** Starts no further compilation in the background. */
  exit: jitOff,
  /** Switches a regular expression that backtracks too much to a linear-time engine, which the flag `l` then selects too. */
  boundBacktracking: [
    '--enable-experimental-regexp-engine',
    '--enable-experimental-regexp-engine-on-excessive-backtracks',
  ],

  /** Lets the heap double between full collections. */
  serverHeapGrowth: ['--heap-growing-percent=100'],
  /** Allocates all objects in the young generation. */
  serverNoPretenuring: ['--no-allocation-site-pretenuring'],
  /** Runs minor collections without helper threads. */
  serverSerialScavenge: ['--no-parallel-scavenge'],
  /** Threads that start later take the size of their young generation from their `resourceLimits`. */
  serverThreadLimits: ['--max-semi-space-size=0'],
  /** No full collections while idle. */
  serverNoIdleCollections: ['--memory-reducer-gc-count=0'],
  /** Optimises a function after about a third of the usual calls, and with Maglev, the faster compiler, after a seventh. */
  serverEarlyOptimisation: [
    '--invocation-count-for-turbofan=1000',
    '--invocation-count-for-maglev=60',
    '--minimum-invocations-after-ic-update=100',
  ],

  /** For commands that stream many small objects: the young generation stops growing, and the heap stays near its live size. */
  smallHeap: ['--semi-space-growth-factor=1', '--heap-growing-percent=50'],
  /** Undoes `smallHeap` and `exposeCollector`, because V8 refuses saved code that was made under other flags than the present ones. */
  commandDefaults: ['--semi-space-growth-factor=2', '--heap-growing-percent=0', '--no-expose-gc'],
  /** The same for the dashboard, which holds all runs for hours, and discards a large run's view at each change. */
  dashboardHeap: ['--semi-space-growth-factor=1', '--heap-growing-percent=20'],

  /** No JIT, a young generation that never grows, and only full collections, so that startup garbage does not grow the heap. */
  relayStartup: [...jitOff, '--semi-space-growth-factor=1', '--gc-global'],
  /** Trades memory for speed. */
  relayTransferStart: [...jitOn, '--no-gc-global', '--heap-growing-percent=150'],
  relayTransferEnd: [...jitOff, '--heap-growing-percent=0'],
  /** Makes collections drop bytecode, which is recompiled on demand, and compact half-used pages. */
  relayCompactionStart: ['--no-gc-global', '--stress-flush-code', '--compact-on-every-full-gc'],
  relayCompactionEnd: ['--no-stress-flush-code', '--no-compact-on-every-full-gc'],
};

export const setV8Flags = (purpose: keyof typeof flagsByPurpose): void => {
  for (const flag of flagsByPurpose[purpose]) setFlagsFromString(flag);
};
