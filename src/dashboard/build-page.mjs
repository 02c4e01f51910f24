// The build runs this: what browsers get goes to dist, where the local server finds it. All modules of a page become one file, because a
// browser would ask for each of them.
import { cpSync, statSync } from 'node:fs';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

const source = fileURLToPath(new URL('page', import.meta.url));
const built = fileURLToPath(new URL('../../dist/dashboard/page', import.meta.url));

const kinds = new Set(['.css', '.html', '.svg']);
cpSync(source, built, {
  recursive: true,
  filter: (file) => statSync(file).isDirectory() || kinds.has(extname(file)),
});
for (const name of ['main', 'net-main']) {
  const modules = await rolldown({
    input: join(source, `${name}.tsx`),
    tsconfig: join(source, 'tsconfig.json'),
    // The local server has the packages.
    external: /^preact(\/|$)/,
  });
  await modules.write({ file: join(built, `${name}.js`) });
  await modules.close();
}
