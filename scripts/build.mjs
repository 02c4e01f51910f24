// node scripts/build.mjs [PROJECT]
//
// Builds what is out of date:
//   dist/   what ships: the bundled command and library, their declarations, and the dashboard's pages
//   build/  a file for each module of src/, for tests and benchmarks
// PROJECT is the directory of a further tsconfig.json, such as bench. It is compiled to its `outDir`.
import { execFileSync } from 'node:child_process';
import { chmodSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import process from 'node:process';
import { filesIn, outputDirectoryOf, read, remove, root, unlessUpToDate, write } from './files.mjs';
import { sbomText } from './sbom-text.mjs';
import { versionOfSources } from './version.mjs';

const generated = 'src/protocol/generated';
const command = 'dist/cli/futurestore.js';
const outline = 'dist/cli/outline.json';
const sbomParts = 'build/sbom.json';
const versioned = { record: 'dist/version.json', sbom: 'dist/sbom.cdx.json' };

/** @param {string[]} args */
const node = (...args) => execFileSync(process.execPath, args, { cwd: root, stdio: 'inherit' });

/**
 * @param {string} project
 * @param {string} sources Where the project's output has the modules of src/.
 */
const compile = (project, sources) => {
  const typescript = dirname(createRequire(import.meta.url).resolve('typescript/package.json'));
  // `npm run check` checks the types, which would take most of a build's time.
  node(join(typescript, 'bin', 'tsc'), '-p', project, '--noCheck');
  for (const file of filesIn(generated))
    write(join(sources, 'protocol/generated', basename(file)), read(file));
};

const commonInputs = () =>
  [
    'package.json',
    'package-lock.json',
    'node_modules/.package-lock.json',
    'tsconfig.json',
    'scripts',
    'src',
  ].flatMap(filesIn);

/** `npm run package` writes to dist/packages. */
const bundledFiles = () =>
  filesIn('dist').filter(
    (file) => !file.startsWith('dist/packages/') && !Object.values(versioned).includes(file),
  );

const buildProduct = () => {
  const modules = readdirSync(join(root, 'src')).map((name) => join('build', name));
  const outputs = () => [...[...modules, sbomParts].flatMap(filesIn), ...bundledFiles()];
  const step = {
    stamp: 'build/product.stamp',
    inputs: commonInputs(),
    outputs,
    notice: 'Building futurestore…',
  };
  return unlessUpToDate(step, async () => {
    modules.forEach(remove);
    compile('src', 'build');
    // Loaded here, so that a build with nothing to do doesn't load the bundler.
    const { bundle } = await import('./bundle.mjs');
    const files = new Map(await bundle());
    for (const [path, content] of files) write(path, content);
    for (const file of bundledFiles()) if (!files.has(file) && file !== outline) remove(file);
    for (const program of [command, 'dist/cli/futurestore-ssh']) chmodSync(join(root, program), 0o755);
    write(outline, execFileSync(process.execPath, [command, 'outline'], { cwd: root, encoding: 'utf8' }));
  });
};

/** A step of its own, so that a new commit does not cause a new bundle. */
const recordVersion = () => {
  const series = JSON.parse(read('package.json')).version;
  const version = versionOfSources(root, series, process.env['FUTURESTORE_VERSION']);
  write(versioned.record, `${JSON.stringify({ series, version })}\n`);
  write(versioned.sbom, sbomText(JSON.parse(read(sbomParts)), version));
};

/** @param {string} project */
const buildProject = (project) => {
  const output = outputDirectoryOf(project);
  const others = ['bench', 'examples', 'puppet', 'test']
    .flatMap(filesIn)
    .filter((file) => /(\.ts|tsconfig\.json)$/.test(file));
  const step = {
    stamp: `${output}.stamp`,
    inputs: [...commonInputs(), ...others],
    outputs: () => filesIn(output),
  };
  return unlessUpToDate(step, () => {
    remove(output);
    compile(project, join(output, 'src'));
  });
};

try {
  node('scripts/generate.mjs');
  await buildProduct();
  recordVersion();
  for (const project of process.argv.slice(2)) await buildProject(project);
} catch (error) {
  // A child process has already printed its own errors.
  if (!(error instanceof Error && 'status' in error)) throw error;
  process.exitCode = 1;
}
