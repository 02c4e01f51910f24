// Bundles the program and its packages into few files, because Node.js needs longer to find and read hundreds of files than to run a
// command. The library's declarations come from the compiled modules in build/.
import { dirname, join } from 'node:path';
import { rolldown } from 'rolldown';
import { bundlePages } from './bundle-pages.mjs';
import {
  bundledApart,
  externalLevelDb,
  lazyBuiltins,
  lighterPackages,
  moduleUrls,
  urlsInCommonJs,
} from './bundle-plugins.mjs';
import { read, root } from './files.mjs';
import { licenceFile, thirdPartyFiles } from './third-party.mjs';

/** @import { InputOptions, OutputChunk, OutputOptions } from 'rolldown' */
/** @import { OutputFile } from './files.mjs' */

const source = join(root, 'src');

/** What programs import. */
const library = ['client/index', 'orchestration/index', 'orchestration/nets/index', 'cli/testing'];
/** These modules give programs less than they give the other modules. Their declarations mark the rest as internal. */
const publicSources = new Map([
  ['client/index', 'client/public'],
  ['orchestration/nets/index', 'orchestration/nets/public'],
]);
/** @type {(entry: string) => string} */
const sourceOf = (entry) => join(source, `${publicSources.get(entry) ?? entry}.ts`);
/** What is started by its path: the command and its threads. */
const scripts = [
  'cli/futurestore',
  'cli/daemons/gateway-thread',
  'cli/daemons/orchestrator-thread',
  'cli/daemons/upkeep-thread',
];
/** What the command imports for a simple read or write through a relay. */
const fastPaths = ['cli/futures/quick-read', 'cli/futures/quick-write'];
/** The process that executes an order. A relay that is still running when its package is upgraded starts it by this path, too. */
const runner = 'relay/orders/runner';

/** Omits the optional packages of `ws`, which nobody has installed beside a bundle. */
const transform = {
  define: { 'process.env.WS_NO_BUFFER_UTIL': '"1"', 'process.env.WS_NO_UTF_8_VALIDATE': '"1"' },
};

const treeshake = {
  moduleSideEffects: [
    // Only one small function is used, and the package's tables would slow every start.
    { test: /\/node_modules\/@exodus\/bytes\//, sideEffects: false },
    { test: /\/node_modules\/|\/protocol\/(protobuf\.ts|generated\/.*)$/, sideEffects: true },
    { test: new RegExp(`/src/(${[...scripts, runner].join('|')})\\.ts$`), sideEffects: true },
    { test: /./, sideEffects: false },
  ],
};

/**
 * @param {InputOptions} input
 * @param {OutputOptions} output
 */
const chunksOf = async (input, output) => {
  const tsconfig = join(root, 'tsconfig.json');
  const modules = await rolldown({ cwd: root, platform: 'node', tsconfig, treeshake, ...input });
  const comments = { legal: false, annotation: false, jsdoc: false };
  // A single character beyond ASCII makes Node.js decode the whole file slowly, into twice the memory.
  const files = await modules.generate({ comments, charset: 'ascii', ...output });
  await modules.close();
  return files.output.filter((file) => file.type === 'chunk');
};

/**
 * A script runs when it is loaded. `import()` of a module's entry point loads every chunk with a part of that module, even a script.
 * @type {(chunks: readonly OutputChunk[]) => void}
 */
const refuseImportedScripts = (chunks) => {
  for (const { fileName, imports } of chunks) {
    const script = scripts.find((name) => imports.includes(`${name}.js`));
    if (script !== undefined)
      throw new Error(
        `dist/${fileName} would run ${script}: import the module's index.ts statically, not with import()`,
      );
  }
};

// With the hash, a process that is running never loads a part of another version.
const chunkFileNames = 'chunks/[name]-[hash].js';

/**
 * A fast path shares no chunks with the program, so it has a few files with only the functions that it calls.
 * @param {string} name
 */
const fastPath = (name) =>
  chunksOf(
    { input: join(source, `${name}.ts`), plugins: [moduleUrls(source), lazyBuiltins], transform },
    { entryFileNames: chunkFileNames, chunkFileNames },
  );

/** Every call loads these small modules, and each file costs it a millisecond. */
const startGroup = {
  name: 'start',
  test: /\/src\/(lib\/garbage\/(compiler|v8-flags)|cli\/(package-version|command\/(profile-places|servers-directory)))\.ts$/,
};

const commandAndLibrary = async () => {
  const apart = (await Promise.all(fastPaths.map(fastPath))).flat();
  const entries = [...library, ...scripts];
  const chunks = await chunksOf(
    {
      input: Object.fromEntries(entries.map((entry) => [entry, sourceOf(entry)])),
      plugins: [
        bundledApart(source, apart),
        moduleUrls(source),
        externalLevelDb(),
        lazyBuiltins,
        lighterPackages,
        urlsInCommonJs,
      ],
      transform,
    },
    { chunkFileNames, codeSplitting: { groups: [startGroup] } },
  );
  refuseImportedScripts(chunks);
  return [...chunks, ...apart];
};

/** Every order waits for this process to start. It shares no chunks and is CommonJS, which halves the time that Node.js needs for that. */
const orderRunner = () =>
  chunksOf(
    { input: { [runner]: join(source, `${runner}.ts`) } },
    { format: 'cjs', strict: true, chunkFileNames: `${dirname(runner)}/[name]-[hash].js` },
  );

/**
 * One CommonJS file, because only for a script can V8 save the code that a call has compiled (`cached-script.ts`).
 * @param {string} entry
 * @param {string} fileName
 */
const cachedScript = (entry, fileName) =>
  chunksOf(
    {
      input: join(source, entry),
      plugins: [moduleUrls(source), lighterPackages],
      transform,
    },
    {
      format: 'cjs',
      strict: true,
      codeSplitting: false,
      dynamicImportInCjs: false,
      entryFileNames: fileName,
    },
  );

/** @returns {Promise<OutputFile[]>} */
const bundlePrograms = async () => {
  const chunks = [
    ...(await commandAndLibrary()),
    ...(await cachedScript('cli/futures/script.ts', 'cli/futures.cjs')),
    ...(await cachedScript('cli/cluster/snapshot-script.ts', 'cli/snapshot.cjs')),
    ...(await orderRunner()),
  ];
  return [
    ...chunks.map(/** @returns {OutputFile} */ ({ fileName, code }) => [join('dist', fileName), code]),
    [join('dist', dirname(runner), 'package.json'), '{ "type": "commonjs" }\n'],
    ...thirdPartyFiles(chunks.flatMap(({ moduleIds }) => moduleIds)),
  ];
};

/**
 * Declarations of these entry points, with those that they import.
 * @param {readonly string[]} entries
 * @returns {OutputFile[]}
 */
const declarations = (entries) => {
  const files = new Set(entries.map((entry) => join('build', `${entry}.d.ts`)));
  // The set grows while it is walked.
  for (const file of files)
    for (const [, name] of read(file).matchAll(/\b(?:from|import)\s*\(?["'](\.[^"']+)\.[jt]s["']/g))
      files.add(join(dirname(file), `${name}.d.ts`));
  return [...files].map((file) => [file.replace(/^build/, 'dist'), read(file)]);
};

/** @returns {OutputFile} */
const sshStandIn = () => ['dist/cli/futurestore-ssh', read('src/cli/bolt/futurestore-ssh.rb')];

/** All files of dist/, except those with the version, and the outline, which the bundled command prints. */
export const bundle = async () => [
  ...(await bundlePrograms()),
  sshStandIn(),
  ...declarations(library),
  ...(await bundlePages()),
];

/** The client's declarations import these packages, so they are installed instead of bundled. */
export const clientDependencies = ['valibot'];

/**
 * The files of dist/ in the package futurestore-client.
 * @returns {Promise<OutputFile[]>}
 */
export const bundleClient = async () => {
  const entry = 'client/index';
  const chunks = await chunksOf(
    {
      input: { [entry]: sourceOf(entry) },
      external: clientDependencies,
      plugins: [lazyBuiltins, lighterPackages, urlsInCommonJs],
      transform,
    },
    { chunkFileNames: 'chunks/[name]-[hash].js' },
  );
  return [
    ...chunks.map(/** @returns {OutputFile} */ ({ fileName, code }) => [join('dist', fileName), code]),
    ...declarations([entry]),
    licenceFile(chunks.flatMap(({ moduleIds }) => moduleIds)),
  ];
};
