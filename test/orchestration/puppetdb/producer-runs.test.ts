/** What the question service records about the Puppet runs behind an answer, and about PuppetDB's nodes. */
import { beforeEach, describe, expect, test } from 'vitest';
import { nodesRecord } from '../../../src/orchestration/puppetdb/question-answers.ts';
import type { Source } from '../../../src/orchestration/reruns/index.ts';
import { limits } from '../../../src/protocol/index.ts';
import { collectionOf, draftQuestion, type MemoryPuppetDb } from '../reruns/support/memory-puppet-db.ts';
import { pass, ServiceSite, skip } from './support/service-site.ts';

const members = collectionOf('Member');
const ports = draftQuestion('a query', {
  query: ['from', 'inventory', ['extract', ['certname', 'facts.port']]],
});
/** Groups cannot name a node. */
const values = draftQuestion('a query', {
  query: [
    'from',
    'resources',
    ['extract', ['parameters'], ['=', 'type', 'Member'], ['group_by', 'parameters']],
  ],
});
const noop = { noop: true };
const feature = { environment: 'feature' };

let site: ServiceSite;
let puppetDb: MemoryPuppetDb;
let meant: number;

const web1 = (): Source | undefined => site.sourceOf(members, 'web1');
/** The trial with which each new digest of the node was first stored. */
const trialsAtChanges = (node = 'web1', question = members): readonly unknown[] => {
  const versions = site.store
    .answersTo(question)
    .map(({ sources }) => sources.find(({ name }) => name === node));
  return versions
    .filter((source, at) => at > 0 && source?.digest !== versions[at - 1]?.digest)
    .map((source) => source?.trial?.kind);
};
const restartAfter = async (downtime: () => unknown): Promise<void> => {
  site.stop();
  await pass(1);
  await downtime();
  await site.start();
};

beforeEach(async () => {
  site = new ServiceSite();
  ({ puppetDb } = site);
  puppetDb.run('web1', { Member: '80' }, Date.now(), { facts: { port: 80 } });
  await site.start([members, ports, values]);
  meant = web1()?.digest ?? -1;
});

describe('a trial', () => {
  test.each([
    ['noop', noop],
    ['environment', feature],
  ])('of kind %s comes with its digest, and ends when the rows are back', async (kind, options) => {
    await site.run('web1', '81', options);
    await site.run('web1', '82', options);
    expect(web1()?.trial).toEqual({ kind, meant });
    await site.run('web1', '80');
    expect(web1()?.digest).toBe(meant);
    expect(trialsAtChanges()).toEqual([kind, kind, undefined]);
  });

  test('ends when a further noop run brings the rows back', async () => {
    await site.run('web1', '81', noop);
    await site.run('web1', '80', noop);
    expect(trialsAtChanges()).toEqual(['noop', undefined]);
  });

  test("ends with a real run's catalog, not with its facts, and keeps the time of the change", async () => {
    await site.run('web1', '81', { ...noop, facts: { port: 81 } });
    const { trial, ...rest } = web1() ?? {};
    expect([trial, site.sourceOf(ports, 'web1')?.trial?.kind]).toEqual([{ kind: 'noop', meant }, 'noop']);
    puppetDb.storeFacts('web1', Date.now(), { facts: { port: 81 } });
    await pass(3);
    expect([web1()?.trial, site.sourceOf(ports, 'web1')?.trial]).toEqual([trial, undefined]);
    await restartAfter(() => undefined);
    expect(web1()?.trial).toEqual(trial);
    puppetDb.storeCatalog('web1', { Member: '81' }, Date.now());
    await pass(2);
    expect(web1()).toEqual(rest);
  });

  test('is not made by a noop run that changes nothing, nor by the facts of one that follows a real change', async () => {
    await site.run('web1', '80', noop);
    expect(web1()?.trial).toBeUndefined();
    await restartAfter(async () => {
      await site.run('web1', '81');
      await site.run('web1', '81');
    });
    puppetDb.storeCatalog('web1', { Member: '82' }, Date.now());
    site.beforeRequest = ({ kind }) => kind === 'question' && puppetDb.storeFacts('web1', Date.now(), noop);
    await pass(1.5);
    expect(trialsAtChanges()).toEqual([undefined, undefined]);
  });

  test('covers rows that appear or vanish, however many changes follow', async () => {
    await site.run('new', '80', noop);
    await site.run('web1', undefined, noop);
    await skip(3700);
    for (let node = 0; node < 120; node += 1) puppetDb.run(`n${node}`, { Member: '1' }, Date.now());
    await pass(3);
    expect(site.store.answerTo(members)?.sources.slice(120)).toMatchObject([
      { name: 'web1', digest: 0, trial: { kind: 'noop', meant } },
      { name: 'new', trial: { kind: 'noop', meant: 0 } },
    ]);
  });

  test('is recognized if the question sees the run before any poll does', async () => {
    site.beforeRequest = ({ kind }) => {
      if (kind !== 'question') return;
      site.beforeRequest = () => undefined;
      puppetDb.storeCatalog('web1', { Member: '81' }, Date.now(), noop);
    };
    site.store.ask(members, Date.now());
    await pass(3);
    expect(trialsAtChanges()).toEqual(['noop']);
  });

  test('is recognized if a real run replaces it between the question and the next poll', async () => {
    puppetDb.storeCatalog('web1', { Member: '81' }, Date.now(), noop);
    let hasAsked = false;
    site.beforeRequest = ({ kind }) => {
      if (kind === 'question') hasAsked = true;
      if (kind !== 'poll' || !hasAsked) return;
      site.beforeRequest = () => undefined;
      puppetDb.storeCatalog('web1', { Member: '82' }, Date.now());
    };
    await pass(4);
    expect(trialsAtChanges()).toEqual(['noop', undefined]);
  });

  test.each([
    ['noop', noop],
    ['environment', feature],
  ])('of kind %s is recognized if it ran while the service was down', async (kind, options) => {
    await restartAfter(async () => {
      await site.run('web1', '81', options);
      puppetDb.storeFacts('web1', Date.now());
    });
    expect([trialsAtChanges(), trialsAtChanges('', values)]).toEqual([[kind], [kind]]);
    await restartAfter(() => undefined);
    expect(web1()?.trial).toEqual({ kind, meant });
  });

  test("is recognized in a question's first answer, if it is newer than the question", async () => {
    const checks = collectionOf('Check');
    puppetDb.run('old', { Check: '1' }, Date.now(), noop);
    await skip(100);
    await restartAfter(() => {
      site.store.ask(checks);
      puppetDb.run('web1', { Check: '1' }, Date.now(), noop);
    });
    expect([site.sourceOf(checks, 'web1')?.trial?.kind, site.sourceOf(checks, 'old')?.trial]).toEqual([
      'noop',
      undefined,
    ]);
  });

  test('is never made by a deactivation, but by a noop run that reactivates the node', async () => {
    await site.run('web1', '81', noop);
    await site.run('web2', '80');
    puppetDb.deactivate('web1');
    puppetDb.expire('web2');
    await pass(3);
    puppetDb.storeFacts('web2', Date.now(), noop);
    await pass(2);
    expect([trialsAtChanges(), trialsAtChanges('web2')]).toEqual([
      ['noop', undefined],
      [undefined, undefined, 'noop'],
    ]);
  });

  test("in rows that name no node outlasts other nodes' changes, until its node's real run or for two hours", async () => {
    const trial = (): unknown => site.sourceOf(values, '')?.trial?.kind;
    await site.run('web1', '81', noop);
    await restartAfter(() => undefined);
    await site.run('web2', '80');
    expect(trial()).toBe('noop');
    await site.run('web1', '81');
    expect(trial()).toBeUndefined();
    await site.run('web1', '82', noop);
    await skip(7100);
    expect(trial()).toBe('noop');
    await skip(100);
    expect(trial()).toBeUndefined();
  });
});

describe('evidence of a real run', () => {
  test('is not the empty catalog with which a classifier moves a node, even if the next compilation fails', async () => {
    puppetDb.storeFacts('web1', Date.now());
    puppetDb.storeCatalogOnly('web1', {}, Date.now(), {}, { version: '' });
    await pass(3);
    puppetDb.storeReport('web1', Date.now());
    await restartAfter(() => undefined);
    expect(web1()).toMatchObject({ digest: 0, trial: { doubt: 'no_run', meant } });
    await site.run('web1', '80', feature);
    expect([web1()?.digest, web1()?.trial]).toEqual([meant, undefined]);
  });

  test.each([{}, feature])('is not any number of catalog diffs with %j', async (options) => {
    for (let count = 0; count < 4; count += 1) {
      puppetDb.storeCatalogOnly('web1', { Member: '81' }, Date.now(), options, { transaction_uuid: null });
      await pass(3);
    }
    await restartAfter(() => undefined);
    expect(web1()?.trial).toEqual({ kind: 'noop', doubt: 'no_run', meant });
    await site.run('web1', '81', feature);
    expect(web1()?.trial).toEqual({ kind: 'environment', meant });
  });

  test('is the report of puppet apply, whose catalog names no transaction', async () => {
    puppetDb.storeCatalog('web1', {}, Date.now());
    puppetDb.storeCatalogOnly('web1', { Member: '81' }, Date.now(), {}, { transaction_uuid: null });
    await pass(3);
    puppetDb.storeReport('web1', Date.now());
    await pass(3);
    expect([trialsAtChanges(), web1()?.trial]).toEqual([['noop'], undefined]);
  });

  test('is the report if facts are resubmitted, also between two polls and during a restart', async () => {
    const run = async (value: string, options: object, seconds: number): Promise<void> => {
      puppetDb.storeCatalog('web1', { Member: value }, Date.now() - 1, options);
      if (seconds > 0) await pass(seconds);
      puppetDb.resubmitFacts('web1', Date.now());
      puppetDb.storeReport('web1', Date.now());
      await pass(3);
    };
    await run('80', {}, 3);
    await run('81', noop, 0);
    await restartAfter(() => run('82', {}, 0));
    expect(trialsAtChanges()).toEqual(['noop', undefined]);
  });

  test('is the report if the fact clientnoop is blocked, which the service reports', async () => {
    const facts = { clientnoop: undefined };
    await site.run('web1', '81', { ...noop, facts });
    expect(web1()?.trial).toEqual({ kind: 'noop', meant });
    await site.run('web1', '82', { facts });
    expect([trialsAtChanges(), web1()?.trial]).toEqual([['noop', 'noop'], undefined]);
    puppetDb.empty();
    puppetDb.storeCatalog('web1', { Member: '83' }, Date.now(), { facts });
    await pass(35);
    expect(web1()?.trial?.doubt).toBe('no_evidence');
    expect(site.store.record('reruns/puppetdb')).toMatchObject({ lacks: ['reports', 'clientnoop'] });
  });

  test('is no proof of success while a class is in noop', async () => {
    await site.run('web1', '81', { noopPending: true });
    expect(web1()?.run).toBe('failed');
  });
});

describe("a node's usual environment", () => {
  test('is that of its first real run', async () => {
    await site.run('new', '80', { ...noop, environment: 'other' });
    await site.run('new', '81', feature);
    await site.run('new', '82');
    expect(trialsAtChanges('new')).toEqual(['noop', undefined, 'environment']);
  });

  test.each([1, 2])(
    'with %i services, moves with the third consecutive real run, and back at once',
    async (services) => {
      if (services === 2) await site.start();
      for (const options of [feature, {}, feature, { ...feature, ...noop }, feature])
        await site.run('web1', 'environment' in options ? '81' : '80', options);
      expect(web1()?.trial).toEqual({ kind: 'environment', meant });
      await site.run('web1', '81', feature);
      expect(web1()?.trial).toBeUndefined();
      await site.run('web1', '82');
      await site.run('web1', '83', feature);
      expect(trialsAtChanges().slice(-2)).toEqual([undefined, 'environment']);
    },
  );

  test('no longer trusts the former environment after a day in the new one', async () => {
    for (const value of ['81', '82', '83']) await site.run('web1', value, feature);
    await restartAfter(() => skip(25 * 3600));
    await site.run('web1', '83', feature);
    await site.run('web1', '84');
    expect(web1()?.trial?.kind).toBe('environment');
  });

  test('moves back at once also if a question sees that run before any poll does', async () => {
    for (const value of ['81', '82', '83']) await site.run('web1', value, feature);
    site.beforeRequest = ({ kind }) => {
      if (kind !== 'question') return;
      site.beforeRequest = () => undefined;
      puppetDb.storeCatalog('web1', { Member: '84' }, Date.now());
    };
    site.store.ask(members, Date.now());
    await pass(3);
    expect(trialsAtChanges()).toEqual(['environment', 'environment', undefined, undefined]);
  });

  test('moves with the third run also if the service has missed some, or without reports', async () => {
    await restartAfter(async () => {
      for (const value of ['81', '82']) await site.run('web1', value, feature);
    });
    await site.run('web1', '83', feature);
    for (const value of ['84', '85', '86'])
      await restartAfter(() =>
        puppetDb.storeCatalog('web1', { Member: value }, Date.now(), { environment: 'other' }),
      );
    expect(trialsAtChanges()).toEqual(['environment', undefined, 'environment', 'environment', undefined]);
  });
});

describe("a change's run", () => {
  test('is running until its report, failed after a failure, and proven only by a successful real run', async () => {
    puppetDb.storeCatalog('web1', { Member: '81' }, Date.now());
    await pass(2);
    expect(web1()?.run).toBe('running');
    await restartAfter(() => undefined);
    expect(web1()?.run).toBe('running');
    puppetDb.storeReport('web1', Date.now(), { failed: true });
    await pass(2);
    expect(web1()?.run).toBe('failed');
    await site.run('web1', '81', noop);
    expect(web1()?.run).toBe('failed');
    await site.run('web1', '81');
    expect(web1()?.run).toBeUndefined();
    await site.run('web1', '81', { failed: true });
    expect(web1()?.run).toBeUndefined();
  });

  test('has failed if its compilation has, and is absent for vanished rows', async () => {
    puppetDb.storeFacts('web1', Date.now(), { facts: { port: 81 } });
    await pass(2);
    puppetDb.storeReport('web1', Date.now());
    await pass(2);
    expect(site.sourceOf(ports, 'web1')?.run).toBe('failed');
    await site.run('web1', undefined, { failed: true });
    expect(web1()).toMatchObject({ digest: 0 });
    expect(web1()?.run).toBeUndefined();
  });

  test('has one time in all answers that it changes', async () => {
    const startMs = Date.now();
    await site.run('web1', '81', { facts: { port: 81 } });
    const sources = [site.sourceOf(ports, 'web1'), web1(), site.sourceOf(values, '')];
    expect([...new Set(sources.map((source) => source?.sinceMs))]).toEqual([
      expect.toSatisfy((ms: number) => ms >= startMs),
    ]);
    expect(web1()?.atMs).toBeGreaterThan(sources[0]?.atMs ?? Infinity);
  });
});

test('an answer has its types, its number of anonymous rows, and the producers of duplicates', async () => {
  await site.run('web2', '81', { title: 'web1' });
  expect(site.store.answerTo(members)).toMatchObject({
    types: ['Member'],
    duplicates: [{ resource: 'Member[web1]', producers: ['web1', 'web2'] }],
  });
  expect(site.store.answerTo(values)).toMatchObject({ types: ['Member'], anonymousRows: 2 });
  expect(site.store.answerTo(ports)?.types).toEqual([]);
  await site.run('web2', '81');
  expect(site.store.answerTo(members)?.duplicates).toBeUndefined();
});

describe("PuppetDB's nodes", () => {
  const key = 'reruns/answers/nodes';

  test.each([
    ['deactivate', ['web1']],
    ['expire', ['web1']],
    ['empty', []],
  ] as const)('are stored before an answer that reflects %s', async (action, inactive) => {
    const before = site.store.writes.length;
    site.beforeRequest = ({ kind }) => kind === 'question' && puppetDb[action]('web1');
    site.store.ask(members, Date.now());
    await pass(1);
    const keys = site.store.writes.slice(before).map((write) => write.key);
    expect(keys.filter((one) => one === key || one === `reruns/answers/${members.question}`)).toEqual([
      key,
      `reruns/answers/${members.question}`,
    ]);
    expect(site.store.record(key)).toEqual({ activeCount: 0, inactive });
  });

  test('are followed without any question, and written only when they change, also by two services', async () => {
    site.stop();
    const idle = new ServiceSite();
    await idle.start();
    await idle.start();
    await idle.run('web1', '80');
    await idle.run('web1', '81');
    idle.puppetDb.deactivate('web1');
    await pass(2.2);
    expect(idle.store.record(key)).toEqual({ activeCount: 0, inactive: ['web1'] });
    await idle.run('web1', '81');
    await pass(130);
    expect(idle.store.writes.filter((write) => write.key === key).map(({ text }) => text)).toEqual([
      '{"activeCount":0,"inactive":[]}',
      '{"activeCount":1,"inactive":[]}',
      '{"activeCount":0,"inactive":["web1"]}',
      '{"activeCount":1,"inactive":[]}',
    ]);
  });

  test('keep the most recent departures if not all fit', () => {
    const names = Array.from({ length: 50_000 }, (_, at) => `node-${at}.a-long-domain.example.com`);
    const record = nodesRecord(1, names);
    expect(record.inactive).toEqual(names.slice(0, record.inactive.length));
    expect(JSON.stringify(record).length).toSatisfy(
      (bytes: number) => bytes > 1_000_000 && bytes <= limits.valueBytesMax,
    );
  });
});
