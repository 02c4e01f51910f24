// Makes code under Vitest's module runner about as fast as under Node.js itself. For vitest.config.ts and `npm run test:properties`.

/**
 * The runner turns each use of an import into a call of a getter in a hash table, and adds another for each index.ts on the way.
 * No export of ours is ever reassigned, so once a module has run, its getters can become plain properties.
 *
 * @param {Record<string, unknown>} exports
 */
const replaceGetters = (exports) => {
  for (const [name, value] of Object.entries(exports))
    // In an import cycle, a value may still be missing.
    if (value !== undefined) Object.defineProperty(exports, name, { value, writable: true });
  // V8 gives an object a fixed layout, and inlines its functions, once it is read as a prototype.
  for (const name in Object.create(exports)) if (name) break;
};

const lastLine = `\n;(${String(replaceGetters).replaceAll(/\/\/.*|\n/g, '')})(__vite_ssr_exports__);\n`;

/** @type {import('vitest/config').Plugin} */
export const plainExports = {
  name: 'plain-exports',
  enforce: 'post',
  transform: (code, id) =>
    /(?<!\.test)\.tsx?$/.test(id) && !id.includes('/node_modules/')
      ? { code: code + lastLine, map: null }
      : null,
};

/** Node.js loads these itself: the bundle, as it does for users, and the large generated codecs, which need no compiler. */
export const external = [/\/build\/shipped\//, /\/src\/protocol\/generated\//];

/** Tests make much short-lived garbage, and other workers need the other processors. */
export const execArgv = ['--min-semi-space-size=32', '--max-semi-space-size=64', '--no-parallel-scavenge'];
