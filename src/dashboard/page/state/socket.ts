/** The WebSocket connection to the local server. It reconnects automatically. */
import { livePath } from '../../models/index.ts';
import type { PageMessage, ServerMessage } from '../../models/index.ts';
import type { LiveClient } from './live.ts';

const retriesAfterMs = [200, 1000, 2000, 5000];

/** `helloOf` provides the credentials: a link's secret, or a stored session. Returns a function that reconnects after a refusal. */
export function connect(live: LiveClient, helloOf: () => PageMessage): () => void {
  let failures = 0;
  const open = (): void => {
    const address = new URL(livePath, location.href);
    address.protocol = location.protocol === 'https:' ? 'wss:' : 'ws:';
    address.hash = '';
    const socket = new WebSocket(address);
    socket.addEventListener('open', () => {
      live.onSocketOpen((message) => socket.send(JSON.stringify(message)), helloOf());
    });
    socket.addEventListener('message', ({ data }: MessageEvent<string>) => {
      // The server is of the same version as the page, since it has served it.
      live.receive(JSON.parse(data) as ServerMessage);
      if (live.serverConnection.kind === 'open') failures = 0;
    });
    socket.addEventListener('close', () => {
      live.onSocketClose();
      // A new attempt would be refused as well.
      if (live.serverConnection.kind === 'refused') return;
      setTimeout(open, retriesAfterMs[Math.min(failures, retriesAfterMs.length - 1)]);
      failures += 1;
    });
  };
  open();
  return open;
}
