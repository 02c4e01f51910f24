// The build runs this. It puts the program and its packages into few files in dist/, because Node.js needs longer to find and read
// hundreds of files than to run a command. What a command does not need is in other files. Declarations for users of the library come
// from the compiled modules in build/.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { builtinModules } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { writeThirdParty } from './third-party.mjs';

const source = dirname(fileURLToPath(import.meta.url));
const root = dirname(source);
const modules = join(root, 'build');
const built = join(root, 'dist');

/** What programs import. */
const library = ['client/index', 'orchestration/nets/index'];
/** What is started by its path: the command, threads, and the process that carries out an order. */
const scripts = [
  'cli/futurestore',
  'cli/gateway-thread',
  'cli/orchestrator-thread',
  'cli/touching-thread',
  'cli/upkeep-thread',
  'relay/orders/runner',
  'store/gateway/identity/revocation-list-thread',
];

/**
 * The files that commands of clients need. A group also takes what its modules import, unless that belongs to a group above. All other
 * modules are put together by who needs them.
 */
const groups = [
  { name: 'start', test: /\/src\/cli\/(package-version|profile-places)\.ts$/ },
  {
    name: 'basics',
    // The protocol without its messages and without YAML.
    test: /\/src\/(protocol\/(?!.*(messages|codec|-frames|-mapping|plain-|strict-|protobuf|yaml|networks))([^/]+|scopes\/patterns)|client\/errors)\.ts$/,
  },
  { name: 'profile', test: /\/src\/client\/profile\.ts$/ },
  // Servers need these, but not the client.
  { name: 'messages', test: /\/src\/protocol\/(protobuf-codec|waiting\/(record|turns))\.ts$/ },
  { name: 'websockets', test: /\/node_modules\/ws\// },
  // What seals values is loaded only with a sealed value.
  { name: 'client', test: /\/src\/client\/(?!seal)/ },
  { name: 'command', test: /\/src\/cli\/(program|command-options|output|member-changes)\.ts$/ },
].map((group, at, { length }) => ({ ...group, priority: length - at }));

/** Modules find files by `import.meta.url`. It stays as if each module still had a file of its own. */
const ownPlaces = {
  name: 'own-places',
  transform: {
    filter: { id: /\/src\/.*\.ts$/, code: 'import.meta.url' },
    handler: (code, id) => {
      const place = relative(source, id).replace(/\.ts$/, '.js');
      return { code: code.replaceAll('import.meta.url', `new URL('../${place}', import.meta.url).href`) };
    },
  },
};

/** Node.js's numbers are enough for this program. The package starts WebAssembly, which needs time and memory. */
const withoutLong = {
  name: 'without-long',
  transform: {
    filter: { id: /\/protobufjs\/src\/util\/minimal\.js$/ },
    handler: (code) => ({ code: code.replace('require("long")', 'null') }),
  },
};

/** The native part of LevelDB stays in its package, which has one for each kind of machine. */
const nativeParts = {
  name: 'native-parts',
  resolveId: {
    filter: { id: /^\.\/binding$/ },
    handler: () => ({ id: 'classic-level/binding.js', external: true }),
  },
};

/** commander needs it only for commands that are programs of their own, and it takes longer to load than commander. */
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

/** A single other character in a file makes V8 keep the whole file in twice the memory. */
const inAscii = (code) =>
  code.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

const nodeModule = (name) => `globalThis.process.getBuiltinModule("${name}")`;

/** A script begins its work when it is loaded. `import()` of a room's door loads each file that has a part of the room, also a script. */
const refuseImportedScripts = (chunks) => {
  for (const { fileName, imports } of chunks) {
    const script = scripts.find((name) => imports.includes(`${name}.js`));
    if (script !== undefined)
      throw new Error(
        `dist/${fileName} would run ${script}: import the room's door statically, not with import()`,
      );
  }
};

const bundlePrograms = async () => {
  const entries = [...library, ...scripts];
  const bundle = await rolldown({
    input: Object.fromEntries(entries.map((entry) => [entry, join(source, `${entry}.ts`)])),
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
  const { output } = await bundle.generate({
    comments: { legal: false, annotation: false, jsdoc: false },
    codeSplitting: { groups },
    // With the hash, a process that is running never loads a part of another version.
    chunkFileNames: 'chunks/[name]-[hash].js',
  });
  await bundle.close();
  refuseImportedScripts(output);
  for (const { fileName, code } of output) {
    const file = join(built, fileName);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, inAscii(code));
  }
  return output.flatMap(({ moduleIds }) => moduleIds);
};

/** Declarations of the library, with those that they import. */
const copyDeclarations = () => {
  const copied = new Set(library.map((entry) => join(modules, `${entry}.d.ts`)));
  // The set grows while it is walked.
  for (const file of copied) {
    const target = join(built, relative(modules, file));
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(file, target);
    for (const [, name] of readFileSync(file, 'utf8').matchAll(
      /\b(?:from|import)\s*\(?["'](\.[^"']+)\.[jt]s["']/g,
    ))
      copied.add(join(dirname(file), `${name}.d.ts`));
  }
};

for (const name of ['chunks', ...readdirSync(source)])
  rmSync(join(built, name), { recursive: true, force: true });
writeThirdParty(root, built, await bundlePrograms());
copyDeclarations();
