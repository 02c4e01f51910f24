import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { readPnml } from '../../../src/orchestration/nets/index.ts';
import { FuturestoreError } from '../../../src/protocol/index.ts';
import { nowMs, runCommand, temporaryDirectory, type Outcome } from '../support/command.ts';
import { nodeRecordOf, FakeCluster } from './support.ts';

const directory = temporaryDirectory();

/** As `puppet catalog compile` prints it. */
const catalog = (name: string, awaited: string, published: string): string => {
  const content = { __ptype: 'Deferred', name: 'futurestore::await', arguments: [awaited] };
  return JSON.stringify({
    name,
    resources: [
      { type: 'File', title: '/etc/app', parameters: { content } },
      { type: 'Futurestore_value', title: published },
    ],
  });
};

beforeAll(() => {
  mkdirSync(join(directory.path, 'catalogs', 'database'), { recursive: true });
  writeFileSync(join(directory.path, 'profile.yaml'), '');
  writeFileSync(
    join(directory.path, 'release.yaml'),
    'steps:\n  - { name: database, apply: db, targets: db1 }\n  - { name: web, apply: shop, targets: [web1, web2] }\n',
  );
  const inCatalogs = (file: string, text: string): void =>
    writeFileSync(join(directory.path, 'catalogs', file), text);
  inCatalogs('database/db1.json', catalog('db1', 'nodes/web1/out/key', 'nodes/db1/out/url'));
  inCatalogs('web1.json', catalog('web1', 'nodes/db1/out/ulr', 'nodes/web1/out/key'));
});
afterAll(() => directory.remove());

const nodes = { db1: nodeRecordOf(), web1: nodeRecordOf(), web2: nodeRecordOf() };

const plan = (cluster: FakeCluster, ...line: readonly string[]): Promise<Outcome> =>
  runCommand(['plan', ...line], {
    client: cluster.client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
  });

describe('plan check', () => {
  test('lets the Puppet server compile, and applies nothing', async () => {
    const served = {
      ...nodes,
      db1: nodeRecordOf({ classes: 'server' }),
      web2: nodeRecordOf({ classes: 'server' }),
    };
    const asked: unknown[] = [];
    const cluster = new FakeCluster(served, (node, { work }) => {
      asked.push([node, work]);
      const wait = { kind: 'sets', sets: [['nodes/db1/out/url']], what: 'File[/etc/app]' } as const;
      const values =
        node === 'db1'
          ? { waits: [], owes: [{ key: 'nodes/db1/out/url', after: [] }], unknown: [] }
          : { waits: [wait], owes: [], unknown: [] };
      return { outcome: 'unchanged', runs: [], catalogs: [values] };
    });
    const { code, stdout, stderr } = await plan(cluster, 'check', 'release.yaml');
    expect([code, stderr]).toEqual([0, 'Compiling 2 catalogs on the Puppet server.\n']);
    const classOf = (name: string): object => ({
      kind: 'apply',
      sections: [{ kind: 'class', name, parameters: {} }],
      onlyCompile: true,
    });
    expect(asked).toEqual([
      ['db1', classOf('db')],
      ['web2', classOf('shop')],
    ]);
    expect(stdout).toContain('Checked: the step order and 2 of 3 catalogs.');
    expect(stdout).toMatch(/nodes\/db1\/out\/url +db1 in step database +web2 in step web\n/);
    expect(cluster.matching('nodes/*/orders/**')).toEqual([]);
    const unasked = await plan(cluster, 'check', 'release.yaml', '--no-compile');
    expect([unasked.code, unasked.stderr, asked.length]).toEqual([0, '', 2]);
  });

  test('gives queued nodes the full time to start compiling', async () => {
    writeFileSync(
      join(directory.path, 'many.yaml'),
      'steps:\n  - { name: web, apply: shop, targets: web* }\n',
    );
    const names = Array.from({ length: 10 }, (_, index) => `web${index}`);
    const served = Object.fromEntries(names.map((name) => [name, nodeRecordOf({ classes: 'server' })]));
    let elapsedMs = 0;
    const remainingMs: number[] = [];
    const { client } = new FakeCluster(served, (_, { beginByMs }) => {
      remainingMs.push(beginByMs - nowMs - elapsedMs);
      elapsedMs += 5_000;
      return { outcome: 'unchanged', runs: [], catalogs: [] };
    });
    await runCommand(['plan', 'check', 'many.yaml'], {
      client,
      workingDirectory: directory.path,
      now: () => elapsedMs,
    });
    expect(remainingMs).toEqual(names.map(() => 30_000));
  });

  test('names classes that do not compile, and nodes that do not answer', async () => {
    const served = {
      ...nodes,
      web1: nodeRecordOf({ classes: 'server' }),
      web2: nodeRecordOf({ classes: 'server' }),
    };
    const cause = 'there is no class shop in the environment production: did you mean shops?';
    const failing = new FakeCluster(served, () => ({ outcome: 'failed', cause, runs: [] }));
    const { code, stderr } = await plan(failing, 'check', 'release.yaml');
    expect([code, stderr]).toEqual([
      2,
      `Compiling 2 catalogs on the Puppet server.\nstep web: ${cause} (web1, web2)\n`,
    ]);
    const silent = await plan(new FakeCluster(served, () => undefined), 'check', 'release.yaml');
    expect(silent.code).toBe(0);
    expect(silent.stderr).toContain(
      'the catalogs of web1 are unavailable: the node did not start within 30 s\n',
    );
  });

  test('does not take the catalog of a node for that of its commands', async () => {
    mkdirSync(join(directory.path, 'whole'));
    writeFileSync(join(directory.path, 'whole', 'db1.json'), catalog('db1', 'shared/a', 'nodes/db1/out/url'));
    writeFileSync(
      join(directory.path, 'whole', 'web1.json'),
      catalog('web1', 'nodes/db1/out/url', 'shared/b'),
    );
    writeFileSync(
      join(directory.path, 'late.yaml'),
      `steps:
  - { name: stop, command: stop, targets: db1 }
  - { name: web, apply: shop, targets: web1 }
  - { name: database, apply: db, targets: db1 }`,
    );
    const line = ['check', 'late.yaml', '--offline', '--catalogs', 'whole'];
    const { code, stdout } = await plan(new FakeCluster(nodes), ...line);
    expect([code, stdout]).toEqual([3, expect.stringContaining('which db1 in step database publishes')]);
  });

  const verdictOn = async (steps: string, ...options: readonly string[]): Promise<string> => {
    writeFileSync(join(directory.path, 'verdict.yaml'), `steps: [${steps}]`);
    return (await plan(new FakeCluster(nodes), 'check', 'verdict.yaml', '--offline', ...options)).stdout;
  };

  test.each([
    ['turn: galera', false],
    ['turn: galera, max_failures: 1', true],
    ['turn: galera, max_failures: 0', false],
    ['turn: { name: galera, at_most: 2 }, max_failures: 1', false],
    ['turn: { name: galera, at_most: 3 }', false],
    ['turn: galera, noop: true', false],
    [
      'turn: galera, max_failures: 0 }, { name: undo, command: b, targets: db2, when: up.failed, turn: galera',
      true,
    ],
  ])('says whether a node that has failed holds up others with %s', async (words, holdsUp) => {
    const stdout = await verdictOn(`{ name: up, command: a, targets: [db1, db2, db3], ${words} }`);
    expect(stdout.includes('Sound: ')).toBe(!holdsUp);
    expect(stdout.includes('can wait for a turn that a failed node keeps')).toBe(holdsUp);
  });

  test.each([
    ['when', 'when: role.output == primary', 'comparisons, which are assumed to be true on all nodes', true],
    ['parameters', 'parameters: { role: $role.output }', 'values from earlier steps', true],
    ['noop', 'noop: true', 'that a catalog in noop mode waits for nothing and publishes nothing', true],
    ['check', 'check: { command: healthy }', 'futures that the check waits for', false],
    ['repeat_on_resume', 'repeat_on_resume: true', 'resumed runs', false],
  ])('reports that it does not model %s', async (keyword, written, aspect, hidesWaits) => {
    const catalogs = join(directory.path, 'plain');
    mkdirSync(catalogs, { recursive: true });
    writeFileSync(join(catalogs, 'db1.json'), JSON.stringify({ name: 'db1', resources: [] }));
    const steps = `{ name: role, command: a, targets: db1, repeat_on_resume: false }, { name: up, apply: a, targets: db1, ${written} }`;
    const program = 'futures that the program waits for or publishes';
    const text = await verdictOn(steps, '--catalogs', 'plain');
    expect(text).toContain(
      `Not checked:\n  command in step role: ${program}\n  ${keyword} in step up: ${aspect}\n`,
    );
    expect(text.includes('Sound: ')).toBe(!hidesWaits);
    expect(JSON.parse(await verdictOn(steps, '--catalogs', 'plain', '--json'))).toMatchObject({
      check: {
        unchecked: [
          { keyword: 'command', steps: ['role'], aspect: program, hidesWaits: false },
          { keyword, steps: ['up'], aspect, hidesWaits },
        ],
      },
    });
  });

  test('does not call a plan sound if it does not know all that its classes wait for', async () => {
    const checked = await verdictOn('{ name: up, command: a, targets: db1, check: cluster::healthy }');
    expect(checked).not.toContain('Sound: ');
    expect(checked).toContain(
      'Not checked:\n  command in step up: futures that the program waits for or publishes\n  check in step up: futures that the check waits for\n',
    );
    const key = { __ptype: 'Deferred', name: 'sprintf', arguments: ['shared/%s', 'a'] };
    const content = { __ptype: 'Deferred', name: 'futurestore::await', arguments: [key] };
    const resources = [{ type: 'File', title: '/etc/app', parameters: { content } }];
    mkdirSync(join(directory.path, 'deferred'));
    writeFileSync(join(directory.path, 'deferred', 'db1.json'), JSON.stringify({ name: 'db1', resources }));
    const deferred = await verdictOn('{ name: up, apply: a, targets: db1 }', '--catalogs', 'deferred');
    expect(deferred).not.toContain('Sound: ');
    expect(deferred).toContain('Not checked:\n  the keys that step up computes at run time\n');
  });

  test.each([
    ['', 'targets: [web1, web2]', []],
    ['', 'targets: [db1, db2], wait_for_all: true', []],
    ['', 'targets: [db1, db2], wait_for_all: false', ['one', 'two']],
    ['', 'targets: [web1, web2], require: []', ['one', 'two']],
    ['', 'targets: [web1, web2], when: one.failed', ['two']],
    ['catch_errors: true,', 'targets: [web1, web2]', ['two']],
  ])('names only the steps that a kept turn can hold up: %s %s', async (first, second, heldUp) => {
    const both = 'command: a, turn: galera, max_failures: 0';
    const stdout = await verdictOn(
      `{ name: one, ${both}, ${first} targets: [db1, db2] }, { name: two, ${both}, ${second} }`,
    );
    expect(stdout.match(/(?<=step )\w+(?= can wait for a turn)/g) ?? []).toEqual(heldUp);
  });

  test('knows the keys that have a value already', async () => {
    const cluster = new FakeCluster(nodes);
    cluster.resolve('nodes/db1/out/ulr', new Uint8Array(1));
    const { stdout } = await plan(cluster, 'check', 'release.yaml', '--catalogs', 'catalogs');
    expect(stdout).toMatch(/nodes\/db1\/out\/ulr +admin \(already published\)/);
    expect(stdout).not.toContain('which nothing in the plan publishes');
  });
});

test('plan check lets Puppet compile the catalogs', async () => {
  const bin = join(directory.path, 'bin');
  mkdirSync(bin);
  writeFileSync(join(directory.path, 'compiled.json'), catalog('any', 'nodes/db1/out/url', 'shared/key'));
  const puppet = `#!/bin/sh
if [ "$3" = web2 ]; then echo 'Error: Evaluation Error: no class shop' >&2; exit 1; fi
echo 'Notice: Compiled catalog'
cat ${join(directory.path, 'compiled.json')}
`;
  writeFileSync(join(bin, 'puppet'), puppet, { mode: 0o755 });
  vi.stubEnv('PATH', `${bin}:${process.env['PATH'] ?? ''}`);
  try {
    const line = ['check', 'only-db.yaml', '--modulepath', 'modules'];
    writeFileSync(
      join(directory.path, 'only-db.yaml'),
      'steps:\n  - { name: db, apply: db, targets: [db1, web1] }\n',
    );
    const { stdout } = await plan(new FakeCluster(nodes), ...line);
    expect(stdout).toContain('shared/key is published by several nodes: db1 in step db, web1 in step db');
    const failed = await plan(new FakeCluster(nodes), 'check', 'release.yaml', '--modulepath', 'modules');
    expect(failed.stderr).toContain('the catalog of web2 does not compile: Evaluation Error: no class shop');
  } finally {
    vi.unstubAllEnvs();
  }
});

describe('plan graph', () => {
  test('writes the net of a plan, and where a run stands in it', async () => {
    const cluster = new FakeCluster(nodes, () => ({ outcome: 'failed', runs: [] }));
    const marked = (text: string): readonly string[] =>
      readPnml(Buffer.from(text)).places.flatMap(({ name, tokens }) => (tokens > 0 ? [name] : []));
    expect(marked((await plan(cluster, 'graph', 'release.yaml', '--pnml')).stdout)).toEqual(['start']);
    await plan(cluster, 'run', 'release.yaml');
    expect(marked((await plan(cluster, 'graph', '--run', 'release', '--pnml')).stdout)).toEqual(['end']);
    expect((await plan(cluster, 'graph', 'release.yaml')).stdout).toMatch(/^<svg /);
    expect((await plan(cluster, 'graph', 'release.yaml', '--dot')).stdout).toMatch(/^digraph /);
    expect((await plan(cluster, 'graph')).code).toBe(2);
  });
});

describe('without a cluster', () => {
  const offline = (...line: readonly string[]): Promise<Outcome> =>
    runCommand(['plan', ...line], { workingDirectory: directory.path, variables: {} });

  test('plan check says what it can, and what it can not know', async () => {
    writeFileSync(
      join(directory.path, 'groups.yaml'),
      'steps:\n  - { name: database, apply: db, targets: db1 }\n  - { name: web, apply: shop, targets: [web*, role=web] }\n',
    );
    const { code, stdout, stderr } = await offline('check', 'groups.yaml');
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toContain('\nChecked: only the step order.');
    expect(stdout).toContain(`
Unknown without a cluster:
  which nodes match web*, role=web: each selector is treated as one node
  whether the nodes exist and accept these orders
  which values are already published
`);
  });

  test('plan check continues if the cluster does not answer', async () => {
    const client = { list: () => Promise.reject(new FuturestoreError('UNAVAILABLE', 'no server answers')) };
    const variables = { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') };
    const line = ['plan', 'check', 'release.yaml'];
    const { code, stdout, stderr } = await runCommand(line, {
      client,
      workingDirectory: directory.path,
      variables,
    });
    expect(stderr).toContain('continuing without the cluster: no server answers');
    expect([code, stdout.includes('Checked: only the step order')]).toEqual([0, true]);
  });

  test('plan graph draws the picture of docs/guides/nets.md from the plan of docs/guides/plans.md', async () => {
    const docs = new URL('../../../docs/', import.meta.url);
    mkdirSync(join(directory.path, 'orchestration'), { recursive: true });
    const text = readFileSync(new URL('guides/plans.md', docs), 'utf8');
    for (const [, file = '', yaml = ''] of text.matchAll(
      /```yaml\n# (orchestration\/\w+\.yaml)\n([^]*?)```/g,
    ))
      writeFileSync(join(directory.path, file), yaml);
    const { stdout } = await offline('graph', 'release', 'version=2.4', 'web=web1,web2,web3');
    expect(stdout).toBe(readFileSync(new URL('pictures/release-net.svg', docs), 'utf8'));
  });

  test('plan graph draws the plan', async () => {
    expect((await offline('graph', 'release.yaml')).stdout).toMatch(/^<svg /);
  });
});

test('plan check knows from earlier runs who makes a key and who needs it', async () => {
  const cluster = new FakeCluster(nodes);
  const url = 'nodes/db1/out/url';
  cluster.resolve(url, new Uint8Array(1), { producer: 'agents:db1' });
  const outcome = { outcome: 'changed', used: [{ key: url, generation: 1 }] };
  cluster.resolve('nodes/web2/runs/7', Buffer.from(JSON.stringify(outcome)), { producer: 'agents:web2' });
  const { stdout } = await plan(cluster, 'check', 'release.yaml');
  expect(stdout).toMatch(/nodes\/db1\/out\/url +db1 \(already published\) +web2 in its last Puppet run\n/);
});

test('a plan graph that somebody has arranged stays so when a step is added', async () => {
  const cluster = new FakeCluster(nodes);
  const read = (text: string) => {
    const net = readPnml(Buffer.from(text));
    return new Map([...net.places, ...net.transitions].map(({ id, position }) => [id, position]));
  };
  const before = (await plan(cluster, 'graph', 'release.yaml', '--pnml')).stdout;
  // Somebody moves a node.
  const arranged = before.replace(/(id="web_web1_working".*?)<position [^>]*>/, '$1<position x="7" y="9"/>');
  writeFileSync(join(directory.path, 'arranged.pnml'), arranged);
  writeFileSync(
    join(directory.path, 'more.yaml'),
    'steps:\n  - { name: first, apply: db, targets: db1 }\n  - { name: database, apply: db, targets: db1 }\n  - { name: web, apply: shop, targets: [web1, web2] }\n',
  );
  const line = ['graph', 'more.yaml', '--pnml', '--like', 'arranged.pnml'];
  const after = read((await plan(cluster, ...line)).stdout);
  expect(after.get('web_web1_working')).toEqual({ x: 7, y: 9 });
  const kept = [...read(arranged)].filter(([id]) => after.has(id));
  expect(kept.length).toBeGreaterThan(10);
  expect(kept.filter(([id, position]) => after.get(id)?.y !== position?.y)).toEqual([]);
  const lowest = Math.max(...kept.map(([, position]) => position?.y ?? 0));
  expect(after.get('first_db1_working')?.y).toBeGreaterThan(lowest);
});
