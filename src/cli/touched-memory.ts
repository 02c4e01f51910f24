/**
 * Large pieces of new memory, whose pages another thread has written to before.
 *
 * The kernel gives a process each page of memory when the process first writes to it. On a virtual machine this takes 11 µs a
 * page. With this thread, the main thread needs 6.4 s instead of 7.7 s to start with a million futures. Two threads that do it at the same
 * time do not slow each other down. So while many pieces are needed, a thread prepares the next ones. (To let the kernel fill them, by reading from a file,
 * saves nothing: the first access from the program is then just as slow.)
 */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';

const mebibyte = 1024 * 1024;
/** What the records of a large state are kept in (store/indexes/record-memory.ts). Other sizes are not prepared. */
const pieceBytes = mebibyte;
/** So many pieces are prepared ahead. */
const preparedMax = 8;
/** The thread is started when so many pieces are taken between two looks. */
const piecesOfRush = 4;
const lookMs = 1000;

export class TouchedMemory {
  readonly #script: URL;
  #thread: Worker | undefined;
  /** The system has no room for another thread. Then all memory is new, as it is without a rush. */
  #isUnable = false;
  #prepared: SharedArrayBuffer[] = [];
  /** How many pieces the thread has been given and not returned. */
  #underWay = 0;
  #takenSinceLook = 0;
  #timer: NodeJS.Timeout | undefined;

  /** `script` is what the thread runs: touching-thread. */
  constructor(script = new URL(`./touching-thread${extname(import.meta.url)}`, import.meta.url)) {
    this.#script = script;
  }

  /** The memory is zeroed. */
  take(bytes: number): SharedArrayBuffer {
    if (bytes !== pieceBytes) return new SharedArrayBuffer(bytes);
    this.#takenSinceLook += 1;
    this.#timer ??= setInterval(() => this.#look(), lookMs).unref();
    if (this.#takenSinceLook >= piecesOfRush && !this.#isUnable) this.#prepare();
    return this.#prepared.pop() ?? new SharedArrayBuffer(bytes);
  }

  /** How many pieces are prepared. */
  get prepared(): number {
    return this.#prepared.length;
  }

  /** Gives up what is prepared, because the rush is over. Resolves when the thread has ended. */
  async rest(): Promise<void> {
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#takenSinceLook = 0;
    const thread = this.#thread;
    this.#thread = undefined;
    this.#underWay = 0;
    this.#prepared = [];
    await thread?.terminate();
  }

  #look(): void {
    if (this.#takenSinceLook === 0) void this.rest();
    this.#takenSinceLook = 0;
  }

  #prepare(): void {
    try {
      this.#thread ??= this.#start();
    } catch {
      this.#isUnable = true;
      return;
    }
    for (; this.#prepared.length + this.#underWay < preparedMax; this.#underWay += 1)
      this.#thread.postMessage(new SharedArrayBuffer(pieceBytes), []);
  }

  #start(): Worker {
    const thread = new Worker(this.#script, { resourceLimits: { maxYoungGenerationSizeMb: 1 } });
    thread.unref();
    thread.on('message', (piece: SharedArrayBuffer) => {
      if (thread !== this.#thread) return;
      this.#underWay -= 1;
      this.#prepared.push(piece);
    });
    thread.on('error', () => {
      this.#isUnable = true;
      void this.rest();
    });
    return thread;
  }
}
