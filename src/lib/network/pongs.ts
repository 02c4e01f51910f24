/**
 * Answers a WebSocket's pings, in place of the option `autoPong` of ws. That destroys a socket on which 60 pongs are unsent, as happens to a
 * healthy one that is busy in both directions. Here only one is unsent at a time, and the next answers the latest ping (RFC 6455, 5.5.3).
 */
import type { WebSocket } from 'ws';

/** The sockets with an unsent pong, each with the latest ping that has arrived since. */
const waitingPings = new WeakMap<WebSocket, Buffer | undefined>();

function onPing(this: WebSocket, data: Buffer): void {
  if (waitingPings.has(this)) {
    // A copy, because the data is a view of a whole received chunk.
    waitingPings.set(this, Buffer.from(data));
    return;
  }
  if (this.readyState !== this.OPEN) return;
  waitingPings.set(this, undefined);
  this.pong(data, undefined, () => {
    const latest = waitingPings.get(this);
    waitingPings.delete(this);
    if (latest !== undefined) onPing.call(this, latest);
  });
}

/** The socket must have `autoPong: false`. */
export const answerPings = (socket: WebSocket): void => void socket.on('ping', onPing);
