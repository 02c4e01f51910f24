import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { npmFiles } from '../scripts/packaging/archives.ts';

const files = npmFiles({ root: '.', version: '1.2.3', modifiedSeconds: 0 });
const shipped = new Set(files.map(({ path }) => path));

const isShipped = (importer: string, target: string): boolean =>
  shipped.has(importer.endsWith('.d.ts') ? target.replace(/\.[jt]s$/, '.d.ts') : target);

test('a source file in the npm package imports only files that the package has', () => {
  const imports = files
    .filter(({ path }) => /\.[cm]?[jt]sx?$|tsconfig\.json$/.test(path))
    .flatMap(({ path, content = '' }) =>
      [
        ...Buffer.from(content)
          .toString()
          .matchAll(/\b(?:from|import|require|extends":)\s*\(?['"`](\.\.?\/[^'"`$]+)['"`]/g),
      ].map(([, target = '']) => ({ path, target: join(dirname(path), target) })),
    );
  expect(imports.length).toBeGreaterThan(100);
  expect(imports.filter(({ path, target }) => !isShipped(path, target))).toEqual([]);
});

test('the npm package has the examples that need no clone, and the files of the demo', () => {
  expect([...shipped]).toEqual(
    expect.arrayContaining([
      'examples/sync-file.ts',
      'puppet/examples/demo/agent.sh',
      'puppet/examples/release/orchestration/release.yaml',
    ]),
  );
});
