/** A pipe for a program's standard input. Node.js would give it a socket, which a script cannot open as /dev/stdin. */
import { closeSync, constants, openSync } from 'node:fs';
import { Socket } from 'node:net';
import { flushed } from './sockets.ts';

const releaseEachMs = 20;

export class InputPipe {
  /** For the program. Its starter closes it. */
  readonly output: number;
  readonly #path: string;
  readonly #input: Socket;
  #releasing: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** `path`: from `makeFifos`. */
  constructor(path: string) {
    this.#path = path;
    // Opened for both, it lets the other two opens return at once.
    const both = openSync(path, constants.O_RDWR);
    this.output = openSync(path, constants.O_RDONLY);
    this.#input = new Socket({ fd: openSync(path, constants.O_WRONLY), readable: false, writable: true });
    // The program need not read all of its input.
    this.#input.on('error', () => undefined);
    closeSync(both);
  }

  async write(bytes: Uint8Array): Promise<void> {
    if (!this.#input.destroyed) await flushed(this.#input, bytes);
  }

  /** All writes must have resolved. Opening /dev/stdin after this would block until another writer comes, so one keeps coming. */
  end(): void {
    this.#input.destroy();
    if (this.#isClosed) return;
    this.#releasing ??= setInterval(() => {
      try {
        closeSync(openSync(this.#path, constants.O_WRONLY | constants.O_NONBLOCK));
      } catch {
        // Nobody has it open for reading.
      }
    }, releaseEachMs);
  }

  /** Only after the program has exited: it would take this for the end of its input. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#releasing);
    this.#input.destroy();
  }
}
