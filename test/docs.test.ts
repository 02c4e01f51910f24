/** The pages for people: links and names of source files lead somewhere, and each page is linked from the one above it. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { moduleArchives, npmFiles } from '../scripts/packaging/archives.ts';
import { compilePlan } from '../src/orchestration/plans/language/index.ts';
import { stepKeywords } from '../src/orchestration/plans/language/keywords.ts';
import { clientReadme } from '../scripts/client-readme.mjs';
import { anchorsOf, pagesBelow, proseOf } from './support/markdown.ts';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');

const linksOf = (text: string): string[] =>
  [
    ...proseOf(text)
      .replaceAll(/`[^`\n]*`/g, '')
      .matchAll(/\]\(([^()\s]+)\)/g),
  ]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target));

/** Names of source files such as `store/raft/quorum.ts`. */
const sourcesIn = (text: string): string[] =>
  [...proseOf(text).matchAll(/`([\w./-]+\.(?:ts|mjs|rb))`/g)].map(([, name = '']) => name);

const anchorsByPage = new Map<string, ReadonlySet<string>>();

const anchorsOfPage = (path: string): ReadonlySet<string> => {
  const anchors = anchorsByPage.get(path) ?? anchorsOf(readFileSync(path, 'utf8'));
  anchorsByPage.set(path, anchors);
  return anchors;
};

/** `text` is of the page at `path`; undefined: the link leads somewhere. */
const problemOf = (path: string, text: string, link: string): string | undefined => {
  const [file = '', anchor] = link.split('#', 2);
  const target = file === '' ? path : join(dirname(path), file);
  if (target !== path && !existsSync(target)) return `${link}: there is no ${relative(root, target)}`;
  if (anchor === undefined) return undefined;
  if (target !== path && statSync(target).isDirectory()) return `${link}: a directory has no headings`;
  const anchors = target === path ? anchorsOf(text) : anchorsOfPage(target);
  return anchors.has(anchor) ? undefined : `${link}: ${relative(root, target)} has no such heading`;
};

const problemsOf = (path: string, text: string): string[] =>
  linksOf(text)
    .map((link) => problemOf(path, text, link))
    .filter((problem) => problem !== undefined);

describe('the pages in Markdown', () => {
  const pages = pagesBelow(root);

  test('link only to files and headings that exist', () => {
    const linked = pages.map((path) => ({ path, text: readFileSync(path, 'utf8') }));
    expect(linked.reduce((sum, { text }) => sum + linksOf(text).length, 0)).toBeGreaterThan(100);
    expect(
      linked.flatMap(({ path, text }) =>
        problemsOf(path, text).map((problem) => `${relative(root, path)}: ${problem}`),
      ),
    ).toEqual([]);
  });

  test('link only to what the package has, if they are in it', () => {
    const packed = npmFiles({ root, version: '1.2.3', modifiedSeconds: 0 }).map(({ path }) => `${path}/`);
    const isPacked = (path: string): boolean => {
      const start = `${relative(root, path)}/`;
      return packed.some((file) => file.startsWith(start));
    };
    const missing = pages.filter(isPacked).flatMap((path) =>
      linksOf(readFileSync(path, 'utf8'))
        .map((link) => join(dirname(path), link.replace(/#.*$/, '')))
        .filter((target) => target !== `${dirname(path)}/` && target !== dirname(path) && !isPacked(target))
        .map((target) => `${relative(root, path)}: ${relative(root, target)}`),
    );
    expect(missing).toEqual([]);
  });

  test("link only to what the Puppet module's archives have, if they are in them", async ({
    onTestFinished,
  }) => {
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-module-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    for (const [, input] of await moduleArchives({ root, version: '1.2.3', modifiedSeconds: 0 }))
      execFileSync('tar', ['-xzf', '-', '-C', directory], { input });
    const packed = pagesBelow(directory);
    for (const readme of ['README.md', 'futurestore-futurestore-1.2.3/README.md'])
      expect(packed).toContain(join(directory, readme));
    expect(packed.flatMap((path) => problemsOf(path, readFileSync(path, 'utf8')))).toEqual([]);
  });

  test("link to no other file, and import the right package, in the README of the client's package", () => {
    const readme = clientReadme(readFileSync(join(root, 'docs/reference/client.md'), 'utf8'));
    expect(linksOf(readme).filter((link) => !anchorsOf(readme).has(link.slice(1)))).toEqual([]);
    expect(readme).toContain('wire protocol (`proto/README.md`)');
    const imported = [...readme.matchAll(/ from '(futurestore.*)'/g)].map(([, name]) => name);
    expect(new Set(imported)).toEqual(new Set(['futurestore-client', 'futurestore/testing']));
  });

  test('name only source files that exist', () => {
    const sources = ['src', 'scripts', 'test', 'bench', 'examples', 'puppet'].flatMap((directory) =>
      readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' }).map(
        (name) => `/${directory}/${name}`,
      ),
    );
    const missing = pages.flatMap((path) =>
      sourcesIn(readFileSync(path, 'utf8'))
        .filter((name) => !sources.some((source) => source.endsWith(`/${name}`)))
        .map((name) => `${relative(root, path)}: ${name}`),
    );
    expect(missing).toEqual([]);
  });

  test.each([
    ['docs/getting-started', 'docs/README.md'],
    ['docs/guides', 'docs/README.md'],
    ['docs/reference', 'docs/README.md'],
    ['docs/internals', 'ARCHITECTURE.md'],
  ])('in %s are all linked from %s', (directory, index) => {
    const links = linksOf(readFileSync(join(root, index), 'utf8'));
    const linked = new Set(links.map((link) => join(dirname(index), link)));
    const names = readdirSync(join(root, directory)).filter((name) => name.endsWith('.md'));
    expect(names.length).toBeGreaterThan(0);
    expect(names.filter((name) => !linked.has(`${directory}/${name}`))).toEqual([]);
  });
});

describe('docs/guides/plans.md', () => {
  const page = readFileSync(join(root, 'docs', 'guides', 'plans.md'), 'utf8');

  const files = new Map(
    [...page.matchAll(/^```yaml\n# orchestration\/(\w+)\.yaml\n([^]*?)^```$/gm)].map(
      ([, name = '', text = '']) => [name, { file: name, content: Buffer.from(text) }],
    ),
  );
  const nodes = ['web1', 'web2', 'web3', 'db1', 'mon1'].map((name) => ({ name }));
  const sources = { read: (name: string) => files.get(name) };

  test.each(['web', 'web_server'])('shows the tested plan %s', (name) => {
    const tested = readFileSync(join(root, 'examples', 'procedures', `${name}.yaml`), 'utf8');
    expect(files.get(name)?.content.toString()).toBe(tested);
  });

  test('has plans that can run', () => {
    expect(compilePlan(sources, 'build', { parameters: {}, nodes })).toMatchObject({ ok: true });
    const compiled = compilePlan(sources, 'release', { parameters: { version: '2.4' }, nodes });
    const shown = [...page.matchAll(/^([\w.]+) +(?:apply|ask:) .* {2}/gm)].map(([, name]) => name);
    expect(compiled.ok ? compiled.plan.steps.map(({ name }) => name) : compiled.problems).toEqual(shown);
  });
});

describe('docs/reference/plans.md', () => {
  const path = join(root, 'docs', 'reference', 'plans.md');
  const page = readFileSync(path, 'utf8');
  const [actions = '', keywords = ''] = ['Actions', 'Step keywords'].map(
    (heading) => page.split(/^#+ /m).find((section) => section.startsWith(`${heading}\n`)) ?? '',
  );
  const namesIn = (table: string): string[] =>
    [...table.matchAll(/^\| `(\w+)` \|/gm)].map(([, name = '']) => name);
  const kinds = Object.entries<readonly string[]>(stepKeywords);
  const kindsWith = (keyword: string): string[] =>
    kinds.filter(([, known]) => known.includes(keyword)).map(([kind]) => kind);

  const allowedIn = (keyword: string): string => {
    const allowed = kindsWith(keyword);
    if (allowed.length === kinds.length) return 'all steps';
    const onNodes = kindsWith('targets');
    const isOnAll = onNodes.every((kind) => allowed.includes(kind));
    const named = allowed.filter((kind) => !isOnAll || !onNodes.includes(kind));
    return [...(isOnAll ? ['node steps'] : []), ...named.map((kind) => `\`${kind}\``)].join(', ');
  };

  test('describes every action and every keyword of a step, and no other', () => {
    expect(namesIn(actions).sort()).toEqual(Object.keys(stepKeywords).sort());
    const described = new Set([...namesIn(actions), ...namesIn(keywords)]);
    expect(described).toEqual(new Set(Object.values(stepKeywords).flat()));
  });

  test('lists the steps that allow each keyword (vitest --update rewrites the column)', async () => {
    const generated = keywords.replaceAll(
      /^\| `(\w+)` \|[^|]*\|/gm,
      (_, keyword: string) => `| \`${keyword}\` | ${allowedIn(keyword)} |`,
    );
    await expect(page.replace(keywords, () => generated)).toMatchFileSnapshot(path);
  });
});

describe('what reads them', () => {
  const path = join(root, 'docs', 'a page.md');
  const text = [
    '## What `x.y` is, "now"',
    '## Twice',
    '## Twice',
    '```',
    '## No heading',
    '[no](link)',
    '```',
  ];

  test('knows the anchors of headings', () => {
    expect([...anchorsOf(text.join('\n'))]).toEqual(['what-xy-is-now', 'twice', 'twice-1']);
  });

  test('knows the names of source files', () => {
    expect(sourcesIn('`raft/a-b.ts`, `c.rb`, c.ts, `d.yaml`, `npm run x.ts`')).toEqual([
      'raft/a-b.ts',
      'c.rb',
    ]);
  });

  test('sees links that lead nowhere, and no others', () => {
    const links = [
      '[a](#twice-1), [`b`](../README.md), [c](../src/), [d](https://example.com/none), `[e](none.md)`',
      '[f](none.md), [g](#no-heading), [h](../README.md#no-heading), [i](../src/#twice)',
    ];
    expect(problemsOf(path, [...text, ...links].join('\n'))).toEqual([
      'none.md: there is no docs/none.md',
      '#no-heading: docs/a page.md has no such heading',
      '../README.md#no-heading: README.md has no such heading',
      '../src/#twice: a directory has no headings',
    ]);
  });
});
