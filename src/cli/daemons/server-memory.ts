/** Memory settings for a server process. */
import process from 'node:process';
import { collectGarbage, setV8Flags } from '../../lib/garbage/index.ts';
import { takeMemoryFrom } from '../../protocol/index.ts';

/**
 * Environment variables for malloc and V8, which read them only when a process starts. Those for malloc save about 10 KiB for each agent.
 *
 * Node's TLS keeps two buffers for each connection, of 64 and 16 KiB, and a waiting agent uses little of them. By default, malloc reuses
 * pages that handshakes have touched, so even the unused parts occupy RAM. With these variables, an allocation above 20 KiB is mapped to
 * fresh pages, which occupy none until they are written.
 *
 * The threshold must stay above the 17 KiB that OpenSSL allocates for each read, since mapping pages costs half as much as the read
 * itself. Linux allows a process 65,530 mappings, which is enough for one per connection.
 *
 * V8's young generation is two semi-spaces. Connecting agents make it grow to 64 MiB, and 16 MiB serve requests as fast.
 */
export const serverMemoryVariables: Readonly<Record<string, string>> = {
  MALLOC_MMAP_THRESHOLD_: '20480',
  MALLOC_TOP_PAD_: '0',
  NODE_OPTIONS: '--max-semi-space-size=8',
};

/** Keeps the size above to the main thread. It would otherwise override the smaller sizes that other threads ask for. */
export const respectThreadLimits = (): void => {
  setV8Flags('serverThreadLimits');
};

/**
 * Applies to this thread. Node.js 26 cuts small buffers from blocks of 64 KiB. These exceed malloc's threshold above, so each would be
 * mapped to fresh pages, and one buffer that is still in use keeps a whole block in memory.
 */
export const useSmallBufferPool = (): void => {
  Buffer.poolSize = 8 * 1024;
};

/**
 * Lets V8's heap double before the next full garbage collection, instead of growing by half. With many futures, these
 * collections take a sixth of a server's work for writes. Together with LevelDB's larger write buffer, this saves 12 %
 * of the processor time of a settle: 106 instead of 120 µs, with 1,000 in flight. (A heap that may triple would save 4
 * % more.) Call it before the heap has grown.
 */
export const letHeapGrow = (): void => {
  setV8Flags('serverHeapGrowth');
};

/**
 * Disables pretenuring. If one collection finds most request objects alive, V8 would allocate all later ones in the old generation,
 * where only a full collection frees them. Call it before requests are served.
 */
export const disablePretenuring = (): void => {
  setV8Flags('serverNoPretenuring');
};

/** Runs minor collections on the main thread alone, so that they never wait for a helper thread to get a processor. */
export const disableParallelScavenge = (): void => {
  setV8Flags('serverSerialScavenge');
};

/**
 * V8 collects garbage when a process goes idle. No request is alive then, so it frees their hidden classes, and with them the optimised
 * code of the whole write path. A server writes in bursts, so each would run slow code. Without those collections, an idle server keeps its memory.
 */
export const disableIdleCollections = (): void => {
  setV8Flags('serverNoIdleCollections');
};

/** Loading fewer keys leaves less than a megabyte of garbage, which is not worth a slower start. */
const keysWorthCollecting = 10_000;

export const collectGarbageOfLoading = (keys: number): void => {
  if (keys >= keysWorthCollecting) collectGarbage();
};

const mebibyte = 1024 * 1024;

/** V8 starts a full collection after every 64 MiB of new array buffers, so one larger buffer causes one. Untouched, it occupies no RAM. */
const provokeFullCollection = (): void => {
  // This uses Buffer, because the bundler would drop an unused `new ArrayBuffer`.
  Buffer.allocUnsafeSlow(80 * mebibyte);
};

/** Stored bytes may grow by this much, or by a quarter if that is more, before garbage is collected. */
const growthBytesMin = 48 * mebibyte;
/** Short, because memory grows unchecked meanwhile: by 50 MB if 200 MB of values are written each second. */
const checkDelayMs = 250;
/** A check costs as much as a few heartbeats, so it waits until this much has been allocated. */
const checkAfterBytes = 16 * mebibyte;

/** Undefined if it cannot be measured now: Node.js opens a file for it, and the process may have too many open. */
const storedBytes = (): number | undefined => {
  try {
    return process.memoryUsage().arrayBuffers;
  } catch {
    return undefined;
  }
};

/** Provokes a garbage collection whenever the total size of all array buffers has grown enough. */
class BufferGrowthWatcher {
  #bytesSinceCheck = 0;
  /** Set only while a check is due, so that an idle server is not woken up. */
  #timer: NodeJS.Timeout | undefined;
  /** Growth is measured from the smallest size seen since the last collection, because a collection frees memory gradually. */
  #baselineBytes = Infinity;
  /** Calls back after a garbage collection has freed the registered dummy object. */
  readonly #collectionDetector: FinalizationRegistry<undefined>;

  constructor() {
    this.#collectionDetector = new FinalizationRegistry<undefined>(() => {
      this.#baselineBytes = Infinity;
      this.#detectNextCollection();
    });
    this.#detectNextCollection();
  }

  #detectNextCollection(): void {
    this.#collectionDetector.register({}, undefined);
  }

  countAllocation(bytes: number): void {
    this.#bytesSinceCheck += bytes;
    if (this.#bytesSinceCheck >= checkAfterBytes) this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    if (this.#timer !== undefined) return;
    this.#timer = setTimeout(() => this.#check(), checkDelayMs).unref();
  }

  #check(): void {
    this.#timer = undefined;
    const bytes = storedBytes();
    if (bytes === undefined) {
      this.#scheduleCheck();
      return;
    }
    this.#bytesSinceCheck = 0;
    this.#baselineBytes = Math.min(this.#baselineBytes, bytes);
    const allowedGrowthBytes = Math.max(growthBytesMin, this.#baselineBytes / 4);
    if (bytes - this.#baselineBytes < allowedGrowthBytes) return;
    this.#baselineBytes = bytes;
    provokeFullCollection();
  }
}

/**
 * Allocates values and log entries as shared array buffers, which V8 does not count towards its 64 MiB. With normal buffers and a million
 * futures, the frequent full collections halved the rate of writes. V8 then does not notice these buffers' garbage either, so a watcher
 * decides when to collect it.
 */
export const storeValuesInSharedBuffers = (): void => {
  const watcher = new BufferGrowthWatcher();
  takeMemoryFrom((bytes) => {
    watcher.countAllocation(bytes);
    return new SharedArrayBuffer(bytes);
  });
};
