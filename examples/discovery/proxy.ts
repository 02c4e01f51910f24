/** A TCP proxy for the backends that `backend.ts` registers. Run `npm run example:proxy`, and `curl` the address that it prints. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { connectWithProfile, textOf } from 'futurestore';

let backends: readonly URL[] = [];
let connections = 0;

async function forward(caller: Socket): Promise<void> {
  const first = (connections += 1) % backends.length;
  // A backend that has crashed stays listed until its TTL ends, so try the others too.
  for (const { hostname, port } of [...backends.slice(first), ...backends.slice(0, first)]) {
    const backend = connect({ host: hostname, port: Number(port), allowHalfOpen: true });
    try {
      await once(backend, 'connect', { signal: AbortSignal.timeout(5_000) });
      pipeline(caller, backend, caller, () => backend.destroy());
      return;
    } catch {
      backend.destroy();
    }
  }
  caller.destroy();
}

const server = createServer({ allowHalfOpen: true }, (caller) => {
  caller.on('error', () => caller.destroy());
  void forward(caller);
});
await once(server.listen(0, '127.0.0.1'), 'listening');
console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);

const client = connectWithProfile('.futurestore/agents/web1.yaml');
// Without local expiry, an outage of the store drops no backend.
for await (const { values } of client.mirror('nodes/web1/out/backends/*', { localExpiry: false })) {
  backends = [...values.values()].map((future) => new URL(textOf(future)));
  console.log(`backends: ${backends.length}`);
}
