// Bundles the program and its packages into few files, because Node.js needs longer to find and read hundreds of files than to run a
// command. The library's declarations come from the compiled modules in build/.
import { dirname, join } from 'node:path';
import { rolldown } from 'rolldown';
import { bundlePages } from './bundle-pages.mjs';
import { externalLevelDb, lazyBuiltins, moduleUrls } from './bundle-plugins.mjs';
import { read, root } from './files.mjs';
import { thirdPartyFiles } from './third-party.mjs';

/** @import { OutputChunk } from 'rolldown' */
/** @import { OutputFile } from './files.mjs' */

const source = join(root, 'src');

/** What programs import. */
const library = ['client/index', 'orchestration/index', 'orchestration/nets/index'];
/** What is started by its path: the command, threads, and the process that carries out an order. */
const scripts = [
  'cli/futurestore',
  'cli/daemons/gateway-thread',
  'cli/daemons/orchestrator-thread',
  'cli/daemons/upkeep-thread',
  'relay/orders/runner',
];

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

/** @returns {Promise<OutputFile[]>} */
const bundlePrograms = async () => {
  const entries = [...library, ...scripts];
  const modules = await rolldown({
    input: Object.fromEntries(entries.map((entry) => [entry, join(source, `${entry}.ts`)])),
    cwd: root,
    platform: 'node',
    tsconfig: join(root, 'tsconfig.json'),
    plugins: [moduleUrls(source), externalLevelDb(), lazyBuiltins],
    treeshake: {
      moduleSideEffects: [
        { test: /\/node_modules\/|\/protocol\/(protobuf\.ts|generated\/.*)$/, sideEffects: true },
        // A workaround for Node.js 20 imports it without a name.
        { test: /^node:tls$/, sideEffects: true },
        { test: new RegExp(`/src/(${scripts.join('|')})\\.ts$`), sideEffects: true },
        { test: /./, sideEffects: false },
      ],
    },
    // Optional packages of `ws`, which nobody has installed beside a bundle.
    transform: {
      define: { 'process.env.WS_NO_BUFFER_UTIL': '"1"', 'process.env.WS_NO_UTF_8_VALIDATE': '"1"' },
    },
  });
  const { output } = await modules.generate({
    comments: { legal: false, annotation: false, jsdoc: false },
    // With the hash, a process that is running never loads a part of another version.
    chunkFileNames: 'chunks/[name]-[hash].js',
  });
  await modules.close();
  const chunks = output.filter((file) => file.type === 'chunk');
  refuseImportedScripts(chunks);
  return [
    ...chunks.map(/** @returns {OutputFile} */ ({ fileName, code }) => [join('dist', fileName), code]),
    ...thirdPartyFiles(chunks.flatMap(({ moduleIds }) => moduleIds)),
  ];
};

/**
 * Declarations of the library, with those that they import.
 * @returns {OutputFile[]}
 */
const declarations = () => {
  const files = new Set(library.map((entry) => join('build', `${entry}.d.ts`)));
  // The set grows while it is walked.
  for (const file of files)
    for (const [, name] of read(file).matchAll(/\b(?:from|import)\s*\(?["'](\.[^"']+)\.[jt]s["']/g))
      files.add(join(dirname(file), `${name}.d.ts`));
  return [...files].map((file) => [file.replace(/^build/, 'dist'), read(file)]);
};

/** @returns {OutputFile} */
const sshStandIn = () => ['dist/cli/futurestore-ssh', read('src/cli/bolt/futurestore-ssh.rb')];

/** All files of dist/, except the outline, which the bundled command prints. */
export const bundle = async () => [
  ...(await bundlePrograms()),
  sshStandIn(),
  ...declarations(),
  ...(await bundlePages()),
];
