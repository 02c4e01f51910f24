/**
 * A web server that is registered for as long as it runs. Start a few with `npm run example:backend`, and then `proxy.ts`.
 *
 * The default policy lets an agent write only its own keys. For backends on several machines, allow a prefix such as `shared/services/web/`.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connectWithProfile } from 'futurestore';

const stopped = Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
const server = createServer((_, response) => response.end(`hello from ${address}\n`));
await once(server.listen(0, '127.0.0.1'), 'listening');
const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;

// Both are released at the end of the block, so the address is withdrawn before the server stops.
{
  await using client = connectWithProfile('.futurestore/agents/web1.yaml');
  const key = `nodes/web1/out/backends/${address}`;
  await using _entry = await client.register(key, `http://${address}`, { ttlMs: 5_000 });
  console.log(`registered ${address}`);
  await stopped;
}
server.close();
