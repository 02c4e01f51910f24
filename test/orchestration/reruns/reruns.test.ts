import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { seedOr, shortOrLong } from '../../support/length.ts';
import { ModelSite, type Manifest } from './support/model-site.ts';
import { balanced, names, runAll } from './support/sites.ts';

describe('inputs', () => {
  test('a consumer is rerun when an export appears, changes or goes, with that reason', () => {
    const site = balanced();
    for (const value of ['80', '81', undefined]) {
      site.export('web2', 'Member', value);
      site.pass(30);
    }
    expect(site.reruns).toEqual([
      'lb: web2 exported Member[web2]',
      'lb: web2 changed Member[web2]',
      'lb: web2 no longer exports Member[web2]',
    ]);
    expect(site.report('lb')).toMatchObject({
      status: 'current',
      inputs: [{ name: 'Member <<| |>>', producers: ['web1'] }],
    });
  });

  test.each(['shared/db', 'shared/*'])(
    'a reader of %s is rerun when a value arrives, expires or is deleted',
    (input) => {
      const site = balanced({}, { reads: [input] });
      for (const value of [{}, 'expired', {}, undefined] as const) {
        if (value === undefined) site.delete('shared/db');
        else site.put('shared/db', value, 'db1');
        site.pass(30);
      }
      const published = 'lb: db1 published shared/db';
      expect(site.reruns).toEqual([
        published,
        'lb: shared/db expired',
        published,
        'lb: shared/db was deleted',
      ]);
    },
  );

  test.each(['nodes/web2/relay/certificate', 'nodes/*/relay/certificate'])(
    "a publisher that has read %s is rerun during its new reader's Puppet run",
    (input) => {
      const site = balanced({}, { reads: [input] });
      site.add('web2', { runSeconds: 600 });
      site.put('nodes/web2/relay/certificate', {}, 'web2');
      site.pass(30);
      expect(site.reruns).toEqual(['lb: web2 published nodes/web2/relay/certificate']);
    },
  );

  test('a key that the node may not read is not followed', () => {
    const site = balanced({}, { reads: ['hidden/key'] });
    site.put('hidden/key', {});
    site.pass(30);
    expect([site.reruns, site.report('lb')?.code]).toEqual([[], 'unusable']);
  });

  test('a node cannot make the service run a query by listing it in its run record', () => {
    const inputs = [{ question: 'Secret', label: 'Secret <<| |>>', encrypted: '', digest: -1 }];
    const site = balanced({}, { record: { inputs } });
    site.export('db1', 'Secret', 'password');
    site.pass(30);
    expect([site.reruns, site.report('lb')]).toMatchObject([[], { code: 'unusable', inputs: [] }]);
  });

  test('a node that has seen a newer answer than the service is not rerun', () => {
    const site = balanced();
    site.isServiceStalled = true;
    site.export('web2', 'Member', '80');
    runAll(site, 1);
    expect(site.report('lb')?.code).toBe('checking');
    expect(site.reruns).toEqual([]);
  });

  test('an export that only the consumer saw before it went is noticed', () => {
    const site = balanced();
    site.export('web2', 'Member', '80');
    site.run('lb');
    site.export('web2', 'Member');
    site.pass(30);
    expect(site.reruns).toEqual(['lb: the result of Member <<| |>> changed']);
  });

  test('no consumer is reported as current while the PuppetDB service is down', () => {
    const site = balanced();
    site.put('reruns/puppetdb', 'expired');
    expect(site.report('lb')).toMatchObject({ status: 'held', code: 'unknown' });
  });

  test('compilations without a run change no inputs, and delay a rerun by a minute at most', () => {
    const site = balanced();
    for (const id of names('diff', 9))
      site.put(`reruns/drafts/lb/${id}`, { complete: id !== 'diff9', inputs: [] });
    site.export('web2', 'Member', '80');
    site.pass(75);
    expect(site.reruns).toHaveLength(1);
    expect([...site.futures.keys()].filter((key) => key.includes('drafts'))).toEqual([]);
  });

  test('a draft counts even if it arrives after its run', () => {
    const site = balanced({}, { draft: null, record: { catalog: { uuid: 'late' } } });
    site.put('shared/db', {});
    site.put('reruns/drafts/lb/late', { complete: true, inputs: [{ key: 'shared/db', digest: 0 }] });
    site.pass(3);
    expect(site.reruns).toHaveLength(1);
  });

  test('nothing stays of a forgotten node', () => {
    const site = balanced();
    for (const key of site.futures.keys()) if (key.startsWith('nodes/')) site.delete(key);
    site.pass(1);
    expect([...site.futures.keys()]).toEqual([
      'reruns/settings',
      'reruns/puppetdb',
      'reruns/fence',
      'reruns/answers/nodes',
    ]);
  });

  test.each(['follow_up', 'missed_queries'])('%s causes one more run, and no second', (field) => {
    const site = balanced({}, { draft: { [field]: true } });
    site.pass(300);
    expect(site.reruns).toHaveLength(1);
  });
});

// Promise: reruns-are-bounded
describe('storms', () => {
  test('consumers that are gone do not make an input crowded', () => {
    const site = balanced({ consumers_max: 1 });
    site.add('gone', { collects: ['Member'] });
    site.pass(30);
    site.export('web2', 'Member', '80');
    site.pass(30);
    expect(site.reruns).toEqual([]);
    site.put('nodes/gone/relay/connection', 'rejected');
    site.pass(1);
    expect(site.reruns).toHaveLength(1);
  });

  test('a change that outdates too many nodes through a query on each is left to regular runs, to the end', () => {
    const site = new ModelSite({ consumers_max: 5 });
    for (const node of names('Query', 8)) site.add(node, { collects: [node] });
    site.pass(30);
    for (const type of names('Query', 8)) site.export('new', type, 'peer');
    site.pass(30);
    for (const node of names('Query', 6)) site.run(node);
    site.pass(60);
    expect([site.reruns, site.report('Query8')?.code]).toEqual([[], 'crowded']);
  });

  test('a member reaches its balancer although the same run has exported a host key for too many nodes', () => {
    const site = new ModelSite({ consumers_max: 5 });
    for (const node of names('node', 8)) site.add(node, { collects: ['Sshkey'] });
    site.add('lb', { collects: ['Sshkey', 'Member'] });
    site.pass(30);
    site.add('web1', { exports: () => ({ Sshkey: 'key', Member: '80' }) });
    site.pass(60);
    expect(site.reruns).toEqual(['lb: web1 exported Member[web1]']);
  });

  test('a small change arrives while an earlier run of its producer is left to regular runs', () => {
    const site = new ModelSite({ consumers_max: 5 });
    for (const node of names('Query', 8)) site.add(node, { collects: [node] });
    site.add('lb', { collects: ['QueryMembers'] });
    site.pass(30);
    for (const type of names('Query', 8)) site.export('web1', type, 'peer');
    site.pass(30);
    site.export('web1', 'QueryMembers', '80');
    site.pass(30);
    expect([site.starts.map(({ node }) => node), site.report('Query8')?.code]).toEqual([['lb'], 'crowded']);
  });

  test('the only outdated reader of a key with many readers is rerun', () => {
    const site = new ModelSite({ consumers_max: 2 });
    for (const node of names('node', 3)) site.add(node, { reads: ['shared/ca'] });
    site.add('late', { record: { inputs: [{ key: 'shared/ca', digest: -1 }] } });
    site.pass(60);
    expect(site.reruns).toEqual(['late: its last Puppet run got no reliable answer for shared/ca']);
  });

  test.each([
    { kind: 'a long wave', runSeconds: 10 },
    { kind: 'hanging runs', runSeconds: 3000 },
  ])('$kind of one change cannot keep another change waiting', ({ runSeconds }) => {
    const site = balanced();
    const app: Manifest = { reads: ['shared/version'] };
    for (const node of names('app', 90)) site.add(node, app);
    site.pass(30);
    site.put('shared/version', {});
    site.pass(50);
    app.runSeconds = runSeconds;
    site.pass(12);
    site.export('web2', 'Member', '80');
    site.pass(3);
    expect(site.reruns).toContain('lb: web2 exported Member[web2]');
    expect(site.mostAtOnce).toBe(9);
  });

  test('the orchestrator looks only at the nodes that a change affects', () => {
    const site = balanced();
    for (const node of names('app', 50)) site.add(node, { reads: ['shared/version'] });
    site.pass(30);
    site.examined.clear();
    site.export('web2', 'Member', '80');
    site.run('app7');
    site.pass(30);
    expect([...site.examined].sort()).toEqual(['app7', 'lb']);
  });

  test('changes within the merge delay cause one rerun, and later ones do not postpone it', () => {
    const site = balanced({ merge_delay_ms: 5000 });
    for (const value of names('', 6)) {
      expect(site.reruns).toEqual([]);
      site.export('web2', 'Member', value);
      site.pass(1);
    }
    expect(site.reruns).toHaveLength(1);
  });

  test.each([
    { count: 1000, runsMax: 0, code: 'crowded' },
    // A few reruns while nodes are joining, and then one for each node.
    { count: 80, runsMax: 128, code: 'current' },
  ])(
    '$count nodes with sshkey, and a tenth more that join, cause at most $runsMax reruns',
    ({ count, runsMax, code }) => {
      const site = new ModelSite({ producer_wait_ms: 0 });
      const manifest = { collects: ['Sshkey'], exports: () => ({ Sshkey: 'key' }), runSeconds: 5 };
      for (const node of names('old', count)) site.export(node, 'Sshkey', 'key');
      for (const node of names('old', count)) site.add(node, manifest);
      site.pass(10);
      for (const [at, node] of names('new', count / 10).entries()) {
        site.add(node, manifest);
        if (at % (count / 40) === 0) site.pass(4);
      }
      site.pass(120);
      expect(site.reruns.slice(runsMax)).toEqual([]);
      expect(site.mostAtOnce).toBeLessThanOrEqual(10);
      expect(site.reports().filter((one) => one.code === code).length).toBeGreaterThanOrEqual(count);
    },
    120_000,
  );
});

describe('failures', () => {
  test('a difference that no rerun removes is tried once', () => {
    const site = balanced({}, { record: { inputs: [{ key: 'shared/db', digest: -1 }] } });
    runAll(site, 3);
    expect(site.reruns).toHaveLength(1);
    expect(site.report('lb')?.detail).toBe('a rerun did not remove this difference');
  });

  test('a node whose first compilation failed is rerun only when an input changes', () => {
    const site = new ModelSite();
    site.export('web1', 'Member', 'bad');
    site.add('lb', { collects: ['Member'] });
    site.pass(600);
    expect([site.reruns, site.report('lb')?.code]).toEqual([[], 'failed']);
    site.export('web1', 'Member', '80');
    site.pass(30);
    expect(site.report('lb')?.code).toBe('current');
  });

  test('a second failed compilation in a row keeps its own error and inputs', () => {
    const site = new ModelSite();
    site.export('web1', 'Member', 'bad');
    const manifest = site.add('lb', { collects: ['Member'], reads: ['shared/db'], draft: { error: 'one' } });
    site.pass(60);
    manifest.draft = { error: 'two' };
    site.put('shared/db', {});
    site.pass(600);
    expect(site.reruns).toHaveLength(1);
    expect(site.report('lb')?.detail).toBe('its last Puppet run failed, and no input has changed since: two');
  });

  test('the late report of a failed compilation does not take the draft of the next run', () => {
    const site = balanced();
    site.export('web2', 'Member', 'bad');
    site.run('lb');
    site.pass(5);
    site.export('web2', 'Member', '80');
    site.run('lb');
    site.pass(60);
    expect([site.reruns, site.report('lb')?.code]).toEqual([[], 'current']);
  });

  test('a harmful deletion stays stopped under a new leader, also for a node that reads the key by a pattern', () => {
    const site = new ModelSite();
    for (const key of ['shared/a', 'shared/b', 'shared/db', 'other/a']) site.put(key, {});
    site.pass(1);
    const victim = site.add('app', { reads: ['shared/db'] });
    site.add('lb', { reads: ['shared/*'] });
    site.add('mail', { reads: ['other/*'] });
    site.pass(30);
    victim.failing = ['Service[app]'];
    site.delete('shared/db');
    site.pass(60);
    site.changeLeader();
    site.put('other/b', {});
    site.pass(60);
    expect(site.starts.map(({ node }) => node)).toEqual(['app', 'mail']);
    expect(site.report('lb')?.code).toBe('bad_change');
    victim.failing = [];
    site.put('shared/db', {});
    site.pass(60);
    expect(site.reports().filter(({ code }) => code !== 'current')).toEqual([]);
  });

  test.each([0, 3, 8])('a harmful deletion %i s before an election is stopped for each input', (seconds) => {
    const site = new ModelSite({ failures_max: 2 });
    for (const key of ['shared/a', 'shared/b', 'shared/db']) site.put(key, {});
    site.pass(1);
    const groups = Object.entries({ app: 'shared/*', lb: 'shared/db' });
    const nodes = groups.flatMap(([role, input]) =>
      names(role, 8).map((node) => site.add(node, { reads: [input] })),
    );
    site.pass(60);
    for (const node of nodes) node.failing = ['Service[app]'];
    site.delete('shared/db');
    site.pass(seconds);
    site.changeLeader();
    site.pass(600);
    expect(site.starts).not.toEqual([]);
    for (const [role] of groups)
      expect(site.starts.filter(({ node }) => node.startsWith(role)).length).toBeLessThanOrEqual(2);
  });

  test('a bad export is also stopped if its consumers always have a failed resource', () => {
    const site = new ModelSite({ concurrency: 1 });
    for (const node of names('lb', 6))
      site.add(node, { collects: ['Member'], record: { outcome: 'failed' } });
    site.pass(30);
    site.export('web2', 'Member', 'bad');
    site.pass(200);
    expect(site.reruns).toHaveLength(3);
  });

  test('reruns that reach no Puppet server blame no producer, and are repeated', () => {
    const site = new ModelSite({ concurrency: 1 });
    const manifest: Manifest = { collects: ['Member'] };
    for (const node of names('lb', 5)) site.add(node, manifest);
    site.pass(30);
    Object.assign(manifest, { draft: null, record: { outcome: 'failed', catalog: {} } });
    site.export('web2', 'Member', '80');
    site.pass(100);
    expect(site.reruns).toHaveLength(5);
    Object.assign(manifest, { draft: {}, record: {} });
    site.pass(400);
    expect(site.reports().filter(({ code }) => code !== 'current')).toEqual([]);
  });

  test('a bad export stops after a few consumers, names its producer, and heals', () => {
    const site = new ModelSite({ concurrency: 2 });
    for (const node of names('lb', 20)) site.add(node, { collects: ['Member'] });
    site.pass(30);
    site.export('web2', 'Member', 'bad');
    site.pass(600);
    expect(site.reruns).toHaveLength(3);
    expect(site.report('lb9')?.detail).toBe(
      'stopped, because Puppet failed on lb1, lb10, lb11 after the change by web2: the catalog failed to compile',
    );
    site.export('web2', 'Member', '80');
    site.pass(200);
    expect(site.reports().filter(({ code }) => code !== 'current')).toEqual([]);
  });

  test.each([
    { outcome: 'skipped', orders: 1 },
    { outcome: 'cancelled', orders: 1 },
    { outcome: 'lost', orders: 3 },
  ])('an order that ends as $outcome is given $orders times', ({ outcome, orders }) => {
    const site = balanced({}, { orderResult: { outcome, cause: 'why' } });
    site.export('web2', 'Member', '80');
    site.pass(3600);
    expect(site.reruns).toHaveLength(orders);
    expect(site.report('lb')?.detail).toBe(`its rerun ended as ${outcome}: why`);
  });
});

describe('no surprises', () => {
  test.each([
    { runSeconds: 100, waits: 100 },
    { runSeconds: 9999, waits: 301 },
  ])('a consumer waits $waits s for a producer that runs for $runSeconds s', ({ runSeconds, waits }) => {
    const site = balanced();
    site.add('web2', { exports: () => ({ Member: '80' }), runSeconds });
    site.pass(waits - 1);
    expect(site.report('lb')?.detail).toBe('waiting for the Puppet run on web2');
    site.pass(1);
    expect(site.reruns).toHaveLength(1);
  });

  test.each([
    ['paused', 'reruns/paused', {}],
    ['paused', 'reruns/paused/lb', {}],
    ['offline', 'nodes/lb/relay/connection', 'rejected'],
    ['turn', 'nodes/lb/turns/web/plan', {}],
    ['busy', 'nodes/lb/runs/other', 'pending'],
    ['no_orders', 'nodes/lb/relay', { version: '1', takes: ['apply'], variables: {}, start: '1' }],
    ['no_orders', 'nodes/lb/relay', { version: '0.4.2942', takes: ['agent'], variables: {}, start: '1' }],
    ['report', 'reruns/settings', { mode: 'report' }],
  ] as const)('a node is %s because of %s, and is rerun afterwards', (code, key, value) => {
    const site = balanced();
    const before = site.futures.get(key)?.value;
    site.put(key, value);
    site.export('web2', 'Member', '80');
    site.pass(600);
    expect(site.report('lb')).toMatchObject({ code, reason: 'web2 exported Member[web2]' });
    expect(site.reruns).toEqual([]);
    if (before === undefined) site.delete(key);
    else site.put(key, before);
    site.pass(1);
    expect(site.reruns).toHaveLength(1);
  });

  test.each([
    ['cached', { draft: null, record: { catalog: { uuid: 'old', cached: 'explicitly_requested' } } }],
    ['noop', { draft: { noop: true }, record: { inputs: null } }],
    ['environment', { record: { one_off_environment: true } }],
    ['unrecorded', { draft: null }],
  ])('a node is held as %s until its next regular run', (code, manifest) => {
    const site = balanced();
    site.manifests.set('lb', { collects: ['Member'], ...manifest });
    runAll(site, 1);
    site.export('web2', 'Member', '80');
    site.pass(600);
    expect([site.reruns, site.report('lb')?.code]).toEqual([[], code]);
    site.manifests.set('lb', { collects: ['Member'] });
    runAll(site, 1);
    expect(site.report('lb')?.code).toBe('current');
  });
});

// Promise: up-to-date-or-reported
test(
  'once changes stop, every node is up to date or has a reason, and an idle site causes no reruns',
  async () => {
    const type = fc.constantFrom('A', 'B');
    const manifest = fc.record({
      collects: fc.subarray(['A', 'B']),
      reads: fc.subarray(['shared/A', 'shared/*']),
      runSeconds: fc.integer({ min: 1, max: 20 }),
      exported: type,
    });
    const event = fc.record({
      kind: fc.constantFrom('export', 'export', 'value', 'run', 'election', 'stall'),
      type,
      value: fc.constantFrom('1', '2', 'bad', undefined),
      node: fc.nat(5),
      seconds: fc.nat(15),
    });
    const property = fc.property(
      fc.array(manifest, { minLength: 1, maxLength: 6 }),
      fc.array(event, { maxLength: 25, size: 'max' }),
      fc.integer({ min: 1, max: 3 }),
      (manifests, events, concurrency) => {
        const site = new ModelSite({ concurrency, loop_runs_max: 30 });
        // Puppet's lock allows one run at a time.
        const runUnlessLocked = (node: string): void => {
          if (!site.running.has(node)) site.run(node);
        };
        // These stay, so no loss is a mass loss, and any hold for one is false.
        for (const node of names('steady', 2)) {
          for (const name of ['A', 'B']) site.export(node, name, '1');
          site.put(`shared/${node}`, {});
        }
        for (const [at, one] of manifests.entries())
          site.add(`n${at}`, { ...one, exports: () => ({ [one.exported]: '1' }) });
        for (const { kind, type: name, value, node, seconds } of events) {
          site.isServiceStalled = kind === 'stall';
          if (kind === 'export') site.export(`plain${node % 2}`, name, value);
          else if (kind === 'run') runUnlessLocked(`n${node % manifests.length}`);
          else if (kind === 'election') site.changeLeader();
          else if (value === undefined) site.delete(`shared/${name}`);
          else site.put(`shared/${name}`, { value });
          site.pass(seconds);
        }
        site.isServiceStalled = false;
        site.pass(600);
        expect(site.reports()).toHaveLength(manifests.length);
        for (const { node, code } of site.reports())
          expect(site.isUpToDate(node) ? ['current', 'failed'] : ['bad_change'], node).toContain(code);
        expect(site.mostAtOnce).toBeLessThanOrEqual(concurrency);

        for (const node of ['plain0', 'plain1']) for (const name of ['A', 'B']) site.export(node, name);
        site.pass(600);
        expect(site.reports().filter(({ code }) => code !== 'current')).toEqual([]);
        const { length } = site.reruns;
        runAll(site, 1);
        expect(site.reruns).toHaveLength(length);
      },
    );
    await fc.assert(property, { seed: seedOr(64), numRuns: shortOrLong(40, 2000), endOnFailure: true });
  },
  shortOrLong(120_000, 1_200_000),
);

test('a key that was created and changed again is the only reason for a rerun, as it is for a viewer', () => {
  const site = new ModelSite();
  site.put('shared/steady', {});
  site.add('web', { reads: ['shared/*'] });
  site.pass(30);
  for (const value of [1, 2]) site.put('shared/new', { value });
  site.pass(60);
  expect(site.reruns).toEqual(['web: admin published shared/new']);
});

test('a question that an earlier release has stored gets its filter from the next draft, without a rerun', () => {
  const site = balanced();
  site.add('lb', { collects: ['Member'], filter: "tag == 'shop' " });
  site.pass(30);
  expect([site.report('lb')?.inputs[0]?.name, site.reruns]).toEqual(["Member <<| tag == 'shop' |>>", []]);
});
