/** On a host with the package and `cluster/`: writes one key after another until `stop-writing` exists, and prints what it has found. */
import { existsSync, rmSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';

const [library, prefix] = process.argv.slice(2);
const { connectWithProfile } = await import(library);
const client = connectWithProfile('cluster/admin.yaml');
await client.resolve(`${prefix}/started`, 'yes');

const keys = [];
let slowestMs = 0;
while (!existsSync('stop-writing')) {
  const key = `${prefix}/${keys.length}`;
  const startMs = performance.now();
  await client.resolve(key, 'kept', { timeoutMs: 120_000 });
  slowestMs = Math.max(slowestMs, performance.now() - startMs);
  keys.push(key);
  await sleep(200);
}
rmSync('stop-writing');

const lost = [];
for (const key of keys) if ((await client.get(key))?.state !== 'resolved') lost.push(key);
await client.close();
process.stdout.write(JSON.stringify({ written: keys.length, slowestMs, lost }));
