/**
 * Lets a process open one socket per iteration of its event loop. A TLS handshake costs the client as much CPU time as the server. If a
 * process with many clients, such as the console, started them all at once, it would finish none within the servers' time limits.
 *
 * Nothing here waits for a server, so a silent one delays no other connection.
 */
import { errorMessage } from '../../lib/values/index.ts';
import type { ClientSocket, SocketHandlers } from '../base/index.ts';

/** The WebSocket close code for a socket that ended without a close frame. */
const abnormalClosure = 1006;

export class DialPacer {
  readonly #nextIteration: (callback: () => void) => void;
  readonly #waiting: (() => void)[] = [];
  #hasDialedInIteration = false;

  constructor(nextIteration: (callback: () => void) => void) {
    this.#nextIteration = nextIteration;
  }

  /** Calls `openNow`, at once or in a later iteration, unless the returned socket is closed first. */
  open(openNow: () => ClientSocket, handlers: Pick<SocketHandlers, 'onClose'>): ClientSocket {
    if (!this.#hasDialedInIteration) {
      this.#useIteration();
      return openNow();
    }
    let socket: ClientSocket | undefined;
    const start = (): void => {
      try {
        socket = openNow();
      } catch (error) {
        handlers.onClose(abnormalClosure, '', { kind: 'unreachable', text: errorMessage(error) });
      }
    };
    const cancel = (): void => {
      const index = this.#waiting.indexOf(start);
      if (index === -1) return;
      this.#waiting.splice(index, 1);
      this.#nextIteration(() => handlers.onClose(abnormalClosure, '', undefined));
    };
    this.#waiting.push(start);
    return {
      get bufferedBytes() {
        return socket?.bufferedBytes ?? 0;
      },
      send: (bytes) => socket?.send(bytes),
      ping: () => socket?.ping?.(),
      close: (code, reason) => (socket === undefined ? cancel() : socket.close(code, reason)),
      terminate: () => (socket === undefined ? cancel() : socket.terminate()),
    };
  }

  #useIteration(): void {
    this.#hasDialedInIteration = true;
    this.#nextIteration(() => {
      this.#hasDialedInIteration = false;
      // The newest has the most time left before its deadline.
      const start = this.#waiting.pop();
      if (start === undefined) return;
      this.#useIteration();
      start();
    });
  }
}
