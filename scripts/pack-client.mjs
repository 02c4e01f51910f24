// npm run pack:client [-- DIRECTORY [VERSION]]
//
// Packs the client library alone, as futurestore-client. It needs a current build, for the declarations and the version.
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { bundleClient, clientDependencies } from './bundle.mjs';
import { clientReadme } from './client-readme.mjs';
import { read, remove, write } from './files.mjs';

const { version, license, type, engines, exports, dependencies } = JSON.parse(read('package.json'));
const manifest = {
  name: 'futurestore-client',
  version: process.argv[3] ?? version,
  description: 'The client library of Futurestore, a replicated store of futures',
  license,
  type,
  engines,
  // For TypeScript's `moduleResolution: node10` and other tools that do not read `exports`.
  main: exports['.'].default,
  types: exports['.'].types,
  exports: { '.': exports['.'] },
  dependencies: Object.fromEntries(clientDependencies.map((name) => [name, dependencies[name]])),
};

const directory = mkdtempSync(join(tmpdir(), 'futurestore-client-'));
try {
  for (const [path, content] of await bundleClient()) write(join(directory, path), content);
  for (const path of ['LICENSE', 'dist/version.json']) write(join(directory, path), read(path));
  write(join(directory, 'README.md'), clientReadme(read('docs/reference/client.md')));
  write(join(directory, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
  execFileSync('npm', ['pack', '--loglevel=warn', '--pack-destination', resolve(process.argv[2] ?? '.')], {
    cwd: directory,
    stdio: 'inherit',
  });
} finally {
  remove(directory);
}
