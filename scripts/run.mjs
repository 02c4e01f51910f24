// node [NODE OPTIONS] scripts/run.mjs FILE.ts [ARGUMENTS]
//
// Runs a development tool as compiled JavaScript, so that none of its processes or threads has to strip types. It first builds the product and the nearest
// tsconfig.json above the file, if they are out of date.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { pathToFileURL } from 'node:url';
import { outputDirectoryOf, root } from './files.mjs';

const [file = '', ...args] = process.argv.slice(2);

let project = dirname(file);
while (project !== dirname(project) && !existsSync(join(root, project, 'tsconfig.json')))
  project = dirname(project);
if (!file.endsWith('.ts') || !existsSync(join(root, file)) || project === dirname(project)) {
  console.error(`"${file}" is not a tool: name a .ts file below a tsconfig.json, such as bench/start.ts`);
  process.exit(2);
}

// In another process, so that the compiler's memory is not part of a benchmark.
const { status } = spawnSync(process.execPath, [join(root, 'scripts', 'build.mjs'), project], {
  stdio: 'inherit',
});
if (status !== 0) process.exit(status ?? 1);

// In this process, so that the tool gets signals and Node.js's options directly.
const script = join(root, outputDirectoryOf(project), file.replace(/\.ts$/, '.js'));
process.argv = [process.execPath, script, ...args];
await import(pathToFileURL(script).href);
