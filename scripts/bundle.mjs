// Bundles the program and its packages into few files, because Node.js needs longer to find and read hundreds of files than to run a
// command. The library's declarations come from the compiled modules in build/.
import { builtinModules } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { rolldown } from 'rolldown';
import { bundlePages } from './bundle-pages.mjs';
import { read, root } from './files.mjs';
import { thirdPartyFiles } from './third-party.mjs';

/** @import { OutputChunk, Plugin } from 'rolldown' */
/** @import { OutputFile } from './files.mjs' */

const source = join(root, 'src');

/** What programs import. */
const library = ['client/index', 'orchestration/index', 'orchestration/nets/index'];
/** What is started by its path: the command, threads, and the process that carries out an order. */
const scripts = [
  'cli/futurestore',
  'cli/daemons/gateway-thread',
  'cli/daemons/orchestrator-thread',
  'cli/daemons/touching-thread',
  'cli/daemons/upkeep-thread',
  'relay/orders/runner',
];

/**
 * The files that commands of clients need. A group also takes what its modules import, unless that belongs to a group above. All other
 * modules are put together by who needs them.
 */
const groups = [
  { name: 'start', test: /\/src\/cli\/(package-version|command\/profile-places)\.ts$/ },
  {
    name: 'basics',
    // The protocol without its messages and without YAML.
    test: /\/src\/(protocol\/(?!.*(messages|codec|-frames|-mapping|plain-|strict-|protobuf))([^/]+|scopes\/patterns)|lib\/(?!.*(yaml|networks|issuing|certificates\/(?!pem-files))).*|client\/errors)\.ts$/,
  },
  { name: 'profile', test: /\/src\/client\/profile\.ts$/ },
  // Servers need these, but not the client.
  { name: 'messages', test: /\/src\/protocol\/(protobuf-codec|waiting\/(record|turns))\.ts$/ },
  { name: 'websockets', test: /\/node_modules\/ws\// },
  // What seals values is loaded only with a sealed value.
  { name: 'client', test: /\/src\/client\/(?!seal)/ },
  {
    name: 'command',
    test: /\/src\/cli\/(program|command\/(command-options|output)|cluster\/member-changes)\.ts$/,
  },
].map((group, at, { length }) => ({ ...group, priority: length - at }));

/**
 * Modules find files by `import.meta.url`. It stays as if each module still had a file of its own.
 * @type {Plugin}
 */
const ownPlaces = {
  name: 'own-places',
  transform: {
    filter: { id: /\/src\/.*\.ts$/, code: 'import.meta.url' },
    handler: (code, id) => {
      const place = relative(source, id).replace(/\.ts$/, '.js');
      return {
        code: code.replaceAll('import.meta.url', `new URL('__DIST__/${place}', import.meta.url).href`),
      };
    },
  },
  renderChunk: (code, { fileName }) => code.replaceAll('__DIST__', relative(dirname(fileName), '.')),
};

/**
 * Node.js's numbers are enough for this program. The package starts WebAssembly, which needs time and memory.
 * @type {Plugin}
 */
const withoutLong = {
  name: 'without-long',
  transform: {
    filter: { id: /\/protobufjs\/src\/util\/minimal\.js$/ },
    handler: (code) => ({ code: code.replace('require("long")', 'null') }),
  },
};

/**
 * The native part of LevelDB stays in its package, which has one for each kind of machine.
 * @type {Plugin}
 */
const nativeParts = {
  name: 'native-parts',
  resolveId: {
    filter: { id: /^\.\/binding$/ },
    handler: () => ({ id: 'classic-level/binding.js', external: true }),
  },
};

/**
 * commander needs it only for commands that are programs of their own, and it takes longer to load than commander.
 * @type {Plugin}
 */
const withoutChildProcesses = {
  name: 'without-child-processes',
  transform: {
    filter: { id: /\/commander\/lib\/command\.js$/ },
    handler: (code) => ({ code: code.replace("require('node:child_process')", 'undefined') }),
  },
};

/**
 * Importing a module of Node.js reads everything that the module has. For `process` this even opens the standard streams, and it takes
 * longer than the modules themselves. So they are taken from where they are.
 * @type {Plugin}
 */
const plainNodeModules = {
  name: 'plain-node-modules',
  renderChunk: (code) =>
    code
      .replace(
        /^import (?:([\w$]+|\{.*?\}|\* as [\w$]+)(?:, (\{.*?\}))? from )?"(node:[\w/]+)";$/gm,
        (_, first = '', second = '', name) =>
          first === ''
            ? `${nodeModule(name)};`
            : [first.replace('* as ', ''), second]
                .filter((names) => names !== '')
                .map((names) => `const ${names.replaceAll(' as ', ': ')} = ${nodeModule(name)};`)
                .join(' '),
      )
      .replace(/\b__require\("(?:node:)?([\w/]+)"\)/g, (whole, name) =>
        builtinModules.includes(name) ? nodeModule(name) : whole,
      ),
};

/**
 * A single other character in a file makes V8 keep the whole file in twice the memory.
 * @type {(code: string) => string}
 */
const inAscii = (code) =>
  code.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** @type {(name: string) => string} */
const nodeModule = (name) => `globalThis.process.getBuiltinModule("${name}")`;

/**
 * A script begins its work when it is loaded. `import()` of a room's door loads each file that has a part of the room, also a script.
 * @type {(chunks: readonly OutputChunk[]) => void}
 */
const refuseImportedScripts = (chunks) => {
  for (const { fileName, imports } of chunks) {
    const script = scripts.find((name) => imports.includes(`${name}.js`));
    if (script !== undefined)
      throw new Error(
        `dist/${fileName} would run ${script}: import the room's door statically, not with import()`,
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
    plugins: [ownPlaces, withoutLong, nativeParts, withoutChildProcesses, plainNodeModules],
    // Its modules for browsers are the same, and unused ones can be left out.
    resolve: { alias: { yaml: join(root, 'node_modules', 'yaml', 'browser', 'index.js') } },
    treeshake: {
      moduleSideEffects: [
        { test: /\/node_modules\/yaml\//, sideEffects: false },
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
    codeSplitting: { groups },
    // With the hash, a process that is running never loads a part of another version.
    chunkFileNames: 'chunks/[name]-[hash].js',
  });
  await modules.close();
  const chunks = output.filter((file) => file.type === 'chunk');
  refuseImportedScripts(chunks);
  return [
    ...chunks.map(
      /** @returns {OutputFile} */ ({ fileName, code }) => [join('dist', fileName), inAscii(code)],
    ),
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

/** All files of dist/, except the outline, which the bundled command prints. */
export const bundle = async () => [...(await bundlePrograms()), ...declarations(), ...(await bundlePages())];
