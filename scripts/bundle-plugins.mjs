// Changes that the bundler makes to the code. Each one fails the build if it doesn't apply.
import { createRequire, isBuiltin } from 'node:module';
import { dirname, join, relative } from 'node:path';

/** @import { OutputChunk, Plugin } from 'rolldown' */

/**
 * Modules find files by `import.meta.url`. It keeps the value that it would have if each module had its own file in dist/.
 * @param {string} source The directory whose layout dist/ has.
 * @returns {Plugin}
 */
export const moduleUrls = (source) => ({
  name: 'module-urls',
  transform: {
    filter: { id: /\.ts$/, code: 'import.meta' },
    handler: (code, id) => {
      const file = relative(source, id);
      if (/\bimport\.meta(?!\.url\b)/.test(code))
        throw new Error(`${file} uses import.meta in a way that a bundle changes: use import.meta.url`);
      const url = `new URL('__DIST__/${file.replace(/\.ts$/, '.js')}', import.meta.url).href`;
      return { code: code.replaceAll('import.meta.url', url) };
    },
  },
  renderChunk: (code, { fileName }) => code.replaceAll('__DIST__', relative(dirname(fileName), '.')),
});

/**
 * LevelDB's native addon stays in its package, which has a build for each platform.
 * @returns {Plugin}
 */
export const externalLevelDb = () => {
  let isApplied = false;
  return {
    name: 'external-leveldb',
    resolveId: {
      filter: { id: /^\.\/binding$/ },
      handler: (_, importer) => {
        if (importer?.includes('/classic-level/') !== true) return null;
        isApplied = true;
        return { id: 'classic-level/binding.js', external: true };
      },
    },
    buildEnd: (error) => {
      if (error === undefined && !isApplied)
        throw new Error('classic-level no longer loads ./binding: update scripts/bundle-plugins.mjs');
    },
  };
};

/**
 * Points a script's `import()` of these bundles' entry points at their files, instead of bundling them again.
 * @param {string} source The directory whose layout dist/ has.
 * @param {readonly OutputChunk[]} chunks
 * @returns {Plugin}
 */
export const bundledApart = (source, chunks) => {
  const entries = chunks.filter(({ isEntry }) => isEntry);
  const unused = new Set(entries);
  return {
    name: 'bundled-apart',
    resolveDynamicImport: (name, importer = '') => {
      const entry = entries.find(({ facadeModuleId }) => facadeModuleId === join(dirname(importer), name));
      if (entry === undefined) return null;
      unused.delete(entry);
      return { id: relative(dirname(importer), join(source, entry.fileName)), external: 'absolute' };
    },
    buildEnd: (error) => {
      const [missed] = unused;
      if (error === undefined && missed !== undefined)
        throw new Error(`nothing imports ${missed.facadeModuleId}: update scripts/bundle.mjs`);
    },
  };
};

const importLine = /^import (?:([\w$]+|\{.*?\}|\* as [\w$]+)(?:, (\{.*?\}))? from )?"([\w:/]+)";$/gm;

/**
 * Importing a built-in module evaluates all of its lazy exports; for `process` this opens the standard streams.
 * `process.getBuiltinModule` doesn't, which saves up to a sixth of a short command's CPU time.
 * @type {Plugin}
 */
export const lazyBuiltins = {
  name: 'lazy-builtins',
  renderChunk: (code, { fileName, imports }) => {
    // `imports` also has those that are required, and those that tree shaking has removed from the code.
    const missed = new Set(
      imports.filter((name) => isBuiltin(name) && new RegExp(`(from|import)\\s*["']${name}["']`).test(code)),
    );
    const changed = code.replace(importLine, (line, first = '', second = '', name = '') => {
      if (!isBuiltin(name)) return line;
      missed.delete(name);
      const module = `globalThis.process.getBuiltinModule("${name}")`;
      if (first === '') return `${module};`;
      return [first.replace('* as ', ''), second]
        .filter((names) => names !== '')
        .map((names) => `const ${names.replaceAll(' as ', ': ')} = ${module};`)
        .join(' ');
    });
    if (missed.size > 0)
      throw new Error(
        `${fileName} imports ${[...missed].join(', ')} in an unknown form: update scripts/bundle-plugins.mjs`,
      );
    return changed;
  },
};

/**
 * An application may bundle the library as CommonJS, where esbuild leaves `import.meta` empty.
 * @type {Plugin}
 */
export const urlsInCommonJs = {
  name: 'urls-in-commonjs',
  renderChunk: (code) =>
    code.replaceAll(
      'import.meta.url',
      '(import.meta.url ?? globalThis.process.getBuiltinModule("node:url").pathToFileURL(__filename))',
    ),
};

/**
 * Both changes shorten the start of every client.
 * - The ES modules of `yaml` can be merged and pruned, unlike its CommonJS files. They read `!!binary` as a Uint8Array.
 * - protobufjs gets no `long`, which `protocol/protobuf.ts` would switch off anyway.
 * @type {Plugin}
 */
export const lighterPackages = {
  name: 'lighter-packages',
  resolveId: {
    filter: { id: /^yaml$/ },
    handler: () =>
      join(dirname(createRequire(import.meta.url).resolve('yaml/package.json')), 'browser/index.js'),
  },
  load: { filter: { id: /\/node_modules\/long\// }, handler: () => 'module.exports = undefined;' },
};
