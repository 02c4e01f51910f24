// node scripts/example.mjs examples/FILE.ts
//
// Runs an example against the cluster of `npm start`, after issuing the certificate of the agent web1 if it has none.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { root } from './files.mjs';

if (!existsSync('.futurestore/admin.yaml')) {
  console.error('there is no cluster in .futurestore: run npm start in another terminal first');
  process.exit(2);
}
if (!existsSync('.futurestore/agents/web1.yaml')) {
  const { status } = spawnSync(process.execPath, [join(root, 'dist/cli/futurestore.js'), 'cert', 'web1'], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  if (status !== 0) process.exit(status ?? 1);
}
await import('./run.mjs');
