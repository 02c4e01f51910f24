import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, normalize, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

const source = join(dirname(fileURLToPath(import.meta.url)), '..', 'src');

const lib = [
  'lib/admission',
  'lib/certificates',
  'lib/checksums',
  'lib/collections',
  'lib/garbage',
  'lib/groups',
  'lib/http',
  'lib/interrupts',
  'lib/issuing',
  'lib/leveldb',
  'lib/mounts',
  'lib/network',
  'lib/signals',
  'lib/text',
  'lib/tokens',
  'lib/values',
  'lib/waiting',
];
const protocol = [
  ...lib,
  'protocol',
  'protocol/events',
  'protocol/keys',
  'protocol/schemas',
  'protocol/scopes',
  'protocol/waiting',
];

/** Which modules each module may import. */
const mayImport: Record<string, readonly string[]> = {
  'lib/admission': [],
  'lib/certificates': ['lib/text'],
  'lib/checksums': [],
  'lib/collections': [],
  'lib/garbage': [],
  'lib/groups': [],
  'lib/http': ['lib/values'],
  'lib/interrupts': ['lib/garbage'],
  'lib/issuing': ['lib/certificates', 'lib/values'],
  'lib/leveldb': ['lib/checksums', 'lib/values'],
  'lib/mounts': [],
  'lib/network': [],
  'lib/signals': [],
  'lib/text': [],
  'lib/tokens': [],
  'lib/values': [],
  'lib/waiting': [],
  protocol: ['lib/values', 'protocol/scopes'],
  'protocol/scopes': ['lib/values'],
  'protocol/schemas': ['lib/values', 'protocol', 'protocol/scopes'],
  'protocol/keys': [],
  'protocol/events': ['protocol', 'protocol/keys'],
  'protocol/waiting': ['protocol', 'protocol/keys', 'protocol/schemas', 'protocol/scopes'],
  'store/raft': [],
  'store/state': protocol,
  'store/feed': [...protocol, 'store/state'],
  'store/disk': [...protocol, 'store/raft'],
  'store/peers': [...protocol, 'store/raft', 'store/disk'],
  'store/server': [...protocol, 'store/feed', 'store/peers', 'store/raft', 'store/state', 'store/disk'],
  'store/threads': [...protocol, 'store/server'],
  'store/gateway': [...protocol, 'store/server', 'store/threads'],
  'store/monitoring': [...protocol, 'store/server'],
  store: [
    ...protocol,
    'store/gateway',
    'store/monitoring',
    'store/peers',
    'store/server',
    'store/disk',
    'store/threads',
  ],
  client: [...protocol, 'client/base', 'client/connection', 'client/sealed'],
  'client/base': [...protocol, 'client/sealed'],
  'client/connection': [...protocol, 'client/base'],
  'client/sealed': protocol,
  'orchestration/nets': [],
  'orchestration/waits': protocol,
  'orchestration/plans/model': [...protocol, 'orchestration/waits'],
  'orchestration/plans/records': [...protocol, 'orchestration/plans/model'],
  'orchestration/plans/engine': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/waits',
  ],
  'orchestration/plans/language': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
  ],
  'orchestration/plans/analysis': [
    ...protocol,
    'orchestration/nets',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/waits',
  ],
  'orchestration/processes': protocol,
  'orchestration/work': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/language',
  ],
  'orchestration/transfer': [...protocol, 'orchestration/plans/model'],
  'orchestration/schedules': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/plans/analysis',
  ],
  'orchestration/reruns': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
  ],
  'orchestration/orchestrator': [
    ...protocol,
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/reruns',
    'orchestration/schedules',
    'orchestration/waits',
  ],
  'orchestration/outputs': [
    ...protocol,
    'client',
    'orchestration/plans/model',
    'orchestration/plans/records',
  ],
  'orchestration/puppetdb': [
    ...protocol,
    'client',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/reruns',
    'orchestration/work',
  ],
  'orchestration/operations': [
    ...protocol,
    'client',
    'orchestration/outputs',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/plans/analysis',
    'orchestration/reruns',
    'orchestration/schedules',
    'orchestration/transfer',
    'orchestration/waits',
    'orchestration/work',
  ],
  orchestration: [...protocol, 'client', 'orchestration/operations', 'orchestration/plans/model'],
  relay: [
    ...protocol,
    'client',
    'client/sealed',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/processes',
    'orchestration/transfer',
    'orchestration/waits',
    'orchestration/work',
  ],
  dashboard: [
    ...protocol,
    'client',
    'orchestration/nets',
    'orchestration/operations',
    'orchestration/outputs',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/schedules',
    'orchestration/waits',
  ],
  console: [
    ...protocol,
    'client',
    'dashboard',
    'orchestration/operations',
    'orchestration/outputs',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/plans/analysis',
    'orchestration/schedules',
    'orchestration/waits',
  ],
  cli: [
    ...protocol,
    'client',
    'client/sealed',
    'console',
    'dashboard',
    'orchestration/nets',
    'orchestration/operations',
    'orchestration/orchestrator',
    'orchestration/outputs',
    'orchestration/plans/model',
    'orchestration/plans/records',
    'orchestration/plans/engine',
    'orchestration/plans/language',
    'orchestration/plans/analysis',
    'orchestration/processes',
    'orchestration/puppetdb',
    'orchestration/schedules',
    'orchestration/waits',
    'orchestration/work',
    'relay',
    'store',
    'store/gateway',
    'store/threads',
  ],
};

/** Which packages and parts of Node a pure module may use. */
const pureModules: Record<string, readonly string[]> = {
  'store/raft': [],
  'protocol/scopes': [],
  'protocol/keys': [],
  'protocol/events': [],
  'protocol/schemas': ['valibot'],
  'protocol/waiting': ['valibot'],
  'store/state': ['node:assert/strict', 'node:crypto', 'protobufjs/minimal.js'],
  'store/feed': ['node:assert/strict'],
  'orchestration/nets': ['@dagrejs/dagre', 'saxes'],
  'orchestration/reruns': ['node:assert/strict', 'node:crypto'],
  'orchestration/waits': ['node:assert/strict'],
  'orchestration/plans/model': ['valibot'],
  'orchestration/plans/records': ['node:zlib', 'valibot'],
  'orchestration/plans/engine': ['node:assert/strict'],
  'orchestration/plans/language': ['node:assert/strict'],
  'orchestration/plans/analysis': ['node:assert/strict'],
};

/** Each folder of src/ is a wing. What it may import of the others is the map of the product. */
const wingMayImport: Record<string, readonly string[]> = {
  lib: [],
  protocol: ['lib'],
  store: ['lib', 'protocol'],
  client: ['lib', 'protocol'],
  orchestration: ['client', 'lib', 'protocol'],
  relay: ['client', 'lib', 'orchestration', 'protocol'],
  dashboard: ['client', 'lib', 'orchestration', 'protocol'],
  console: ['client', 'dashboard', 'lib', 'orchestration', 'protocol'],
  cli: ['client', 'console', 'dashboard', 'lib', 'orchestration', 'protocol', 'relay', 'store'],
};

const wingOf = (module: string): string => module.split('/')[0] ?? '';

/** The innermost module: protocol/scopes is one of its own inside protocol. */
const moduleOf = (path: string): string =>
  Object.keys(mayImport)
    .filter((module) => path.startsWith(`${module}/`))
    .sort((one, other) => other.length - one.length)[0] ?? path;

/** What would let time, chance or I/O into a pure module. */
const impure: readonly (readonly [string, RegExp])[] = [
  ['await', /\bawait\b(?!'|\()/],
  ['async', /\basync\b/],
  ['a promise', /\bnew Promise\b|\bPromise\./],
  // Formatting a given time in UTC depends on neither the clock nor the time zone.
  ['a clock', /\bDate\b(?!\(\w+\)\.toISOString\()|\bperformance\b/],
  ['randomness', /\bMath\.random\b|\brandomBytes\b|\brandomUUID\b|\bgetRandomValues\b/],
  ['a timer', /\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b|\bnextTick\b/],
  ['the process', /\bprocess\./],
  ['a console', /\bconsole\./],
];

const filesBelow = (directory: string): string[] =>
  readdirSync(directory).flatMap((name) => {
    const path = join(directory, name);
    if (statSync(path).isDirectory()) return name === 'generated' ? [] : filesBelow(path);
    return path.endsWith('.ts') ? [path] : [];
  });

interface SourceFile {
  readonly path: string;
  readonly module: string;
  readonly text: string;
  readonly code: string;
  readonly imports: readonly string[];
}

/** The text without comments, and without the contents of strings where they could look like code. */
const codeOf = (text: string): string =>
  text
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/(^|[^:'"`\\])\/\/.*$/gm, '$1')
    .replace(/'(?:[^'\\\n]|\\.)*'/g, "''")
    .replace(/`(?:[^`\\$]|\\.|\$(?!\{))*`/g, '``');

const importsIn = (text: string): string[] =>
  [...text.matchAll(/(?<!')\b(?:from|import)\s*\(?\s*'([^']+)'/g)].map((match) => match[1] ?? '');

const files: readonly SourceFile[] = filesBelow(source).map((file) => {
  const path = relative(source, file).split(sep).join('/');
  const text = readFileSync(file, 'utf8');
  return { path, module: moduleOf(path), text, code: codeOf(text), imports: importsIn(text) };
});

const importsOfModules = files.flatMap((file) =>
  file.imports
    .filter((target) => target.startsWith('.'))
    .map((target) => ({
      file,
      target: normalize(join(dirname(file.path), target))
        .split(sep)
        .join('/'),
    })),
);

describe('the modules', () => {
  test('are all seen by these tests', () => {
    expect(files.length).toBeGreaterThan(80);
    expect(importsOfModules.length).toBeGreaterThan(200);
    expect([...new Set(files.map((file) => file.module))].sort()).toEqual(Object.keys(mayImport).sort());
  });

  test('are described in ARCHITECTURE.md, with the same imports', () => {
    const page = readFileSync(join(source, '..', 'ARCHITECTURE.md'), 'utf8');
    const table = page.slice(page.indexOf('## Modules'));
    const described = [...table.matchAll(/^\| `([\w/]+)`(?: \(pure\))? \|([^|]*)\|$/gm)].map(
      ([, module = '', modules = '']) => [module, modules.trim()],
    );
    // Outside of protocol, the page says only of the modules that import nothing at all that they don't import protocol.
    const imports = Object.entries(mayImport).map(([module, allowed]) => {
      const others = ['lib', 'protocol'].includes(wingOf(module))
        ? allowed
        : allowed.filter((other) => !protocol.includes(other));
      return [module, allowed.length === 0 ? 'nothing' : others.map((other) => `\`${other}\``).join(', ')];
    });
    expect(described).toEqual(imports);
  });

  test('import only the modules that they may know', () => {
    const wrong = importsOfModules
      .map(({ file, target }) => ({ from: file.path, module: file.module, to: moduleOf(target) }))
      .filter(({ module, to }) => to !== module && !(mayImport[module] ?? []).includes(to))
      .map(({ from, to }) => `${from} imports ${to}`);
    expect(wrong).toEqual([]);
  });

  test('keep the relay out of the command, except to run it and to check its settings', () => {
    const importers = importsOfModules
      .filter(({ file, target }) => file.module !== 'relay' && moduleOf(target) === 'relay')
      .map(({ file }) => file.path);
    expect(importers).toContain('cli/daemons/serve-relay.ts');
    expect(importers.filter((path) => !/^cli\/(daemons|doctor|configuration\/check)\//.test(path))).toEqual(
      [],
    );
  });

  test('set V8 flags in one file only', () => {
    const setters = files.filter(({ code }) => code.includes('setFlagsFromString')).map(({ path }) => path);
    expect(setters).toEqual(['lib/garbage/v8-flags.ts']);
  });

  test('are entered by their entry points', () => {
    const wrong = importsOfModules
      .filter(
        ({ file, target }) => moduleOf(target) !== file.module && target !== `${moduleOf(target)}/index.ts`,
      )
      .map(({ file, target }) => `${file.path} imports ${target} past the entry point`);
    expect(wrong).toEqual([]);
  });

  test('are entered by their entry points in the simulation, too', () => {
    const simulation = filesBelow(join(source, '..', 'test', 'simulation'));
    const wrong = simulation.flatMap((file) =>
      importsIn(readFileSync(file, 'utf8'))
        .map((target) =>
          relative(source, join(dirname(file), target))
            .split(sep)
            .join('/'),
        )
        .filter((target) => !target.startsWith('..') && target !== `${moduleOf(target)}/index.ts`)
        .map((target) => `${relative(source, file)} imports ${target} past the entry point`),
    );
    expect(simulation.length).toBeGreaterThan(50);
    expect(wrong).toEqual([]);
  });

  test('have an entry point with a head comment', () => {
    const entryPoints = files.filter((file) => file.path === `${file.module}/index.ts`);
    expect(entryPoints.map((file) => file.module).sort()).toEqual(Object.keys(mayImport).sort());
    expect(entryPoints.filter((file) => !file.text.startsWith('/**')).map((file) => file.path)).toEqual([]);
  });

  test.each(Object.entries(pureModules))(
    '%s is pure: no clock, chance, timer, I/O or await',
    (module, allowed) => {
      const own = files.filter((file) => file.module === module);
      expect(own.length).toBeGreaterThan(2);
      const wrong = own.flatMap((file) => [
        ...impure
          .filter(([, pattern]) => pattern.test(file.code))
          .map(([what]) => `${file.path} uses ${what}`),
        ...file.imports
          .filter((target) => !target.startsWith('.') && !allowed.includes(target))
          .map((target) => `${file.path} imports ${target}`),
      ]);
      expect(wrong).toEqual([]);
    },
  );

  test('the rules see what they forbid', () => {
    const seen = (code: string): string[] =>
      impure.filter(([, pattern]) => pattern.test(codeOf(code))).map(([what]) => what);
    expect(seen('const x = await y;')).toEqual(['await']);
    expect(seen('setTimeout(f, Date.now());')).toEqual(['a clock', 'a timer']);
    expect(seen('new Date().toISOString()')).toEqual(['a clock']);
    expect(seen('new Date(ms).getHours()')).toEqual(['a clock']);
    expect(seen('new Date(ms).toISOString()')).toEqual([]);
    expect(seen('return new Promise(() => Math.random());')).toEqual(['a promise', 'randomness']);
    expect(seen("// await\nconst kind = 'await';")).toEqual([]);
  });
});

describe('the wings', () => {
  test('are all folders of src/', () => {
    expect([...new Set(files.map((file) => wingOf(file.path)))].sort()).toEqual(
      Object.keys(wingMayImport).sort(),
    );
  });

  test('import only what the map shows', () => {
    const wrong = Object.entries(mayImport).flatMap(([module, allowed]) =>
      allowed
        .filter((other) => wingOf(other) !== wingOf(module))
        .filter((other) => !(wingMayImport[wingOf(module)] ?? []).includes(wingOf(other)))
        .map((other) => `${module}: ${other}`),
    );
    expect(wrong).toEqual([]);
  });
});
