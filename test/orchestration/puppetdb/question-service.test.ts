import { beforeEach, describe, expect, test } from 'vitest';
import { PuppetDbError, QuestionSecret } from '../../../src/orchestration/puppetdb/index.ts';
import { answerRows, queryOfQuestion } from '../../../src/orchestration/puppetdb/question-queries.ts';
import { sumOfDigests } from '../../../src/orchestration/reruns/index.ts';
import {
  collectionOf,
  draftQuestion,
  secret,
  type DraftQuestion,
  type MemoryPuppetDb,
} from '../reruns/support/memory-puppet-db.ts';
import { pass, ServiceSite } from './support/service-site.ts';
import { sleep } from './support/service-store.ts';

let site: ServiceSite;
let puppetDb: MemoryPuppetDb;

beforeEach(async () => {
  site = new ServiceSite();
  ({ puppetDb } = site);
  puppetDb.run('web1', { Member: 'hunter2', Check: '1' }, Date.now());
  await pass(1);
});

const members = collectionOf('Member');
const answerTo = (question: DraftQuestion): string => JSON.stringify(site.store.answerTo(question));
const health = (): unknown => site.store.record('reruns/puppetdb');
const many = <T>(length: number, make: (at: number) => T): readonly T[] =>
  Array.from({ length }, (_, at) => make(at));
const withFact = (condition: readonly unknown[]): DraftQuestion =>
  draftQuestion('a query', { query: ['from', 'inventory', ['extract', ['certname'], condition]] });

describe('work follows the change', () => {
  test('a new catalog repeats only the collections whose exports it changes, and a deactivation is noticed', async () => {
    await site.start([members, collectionOf('Check')]);
    puppetDb.run('web1', { Member: 'other', Check: '1' }, Date.now());
    await pass(1.5);
    expect(answerTo(members)).toContain('web1 changed Member[web1]');
    expect([site.timesAsked('Member'), site.timesAsked('Check')]).toEqual([2, 1]);
    puppetDb.deactivate('web1');
    await pass(2.5);
    expect(answerTo(members)).toContain('web1 no longer exports Member[web1]');
  });

  test('soon after the start on a large site, an unchanged catalog repeats no collection', async () => {
    for (let node = 0; node < 600; node += 1) puppetDb.run(`n${node}`, { Member: '1' }, Date.now());
    await site.start([members]);
    await pass(5);
    const before = site.timesAsked();
    puppetDb.run('n599', { Member: '1' }, Date.now());
    await pass(3);
    expect(site.timesAsked()).toBe(before);
    puppetDb.run('n598', { Member: '2' }, Date.now());
    await pass(1.5);
    expect(answerTo(members)).toContain('n598 changed');
  });

  test('with a collector and a query for each node, a run repeats only those that it enters or leaves', async () => {
    const collectors = many(100, (at) =>
      draftQuestion('a collection', { type: 'Member', filter: ['title', '==', `n${at}`] }),
    );
    await site.start([...collectors, ...many(100, (at) => withFact(['=', 'facts.backup', `n${at}`]))]);
    await pass(40);
    const repetitionsAfter = async (target: string, uptime: number): Promise<number> => {
      const before = site.timesAsked();
      puppetDb.run('web2', { Member: '1' }, Date.now(), { title: target, facts: { backup: target, uptime } });
      await pass(5);
      return site.timesAsked() - before;
    };
    expect([
      await repetitionsAfter('n7', 1),
      await repetitionsAfter('n7', 2),
      await repetitionsAfter('n8', 3),
    ]).toEqual([2, 0, 4]);
  });

  test('after a restart, a changed question overtakes those that await their first check, and the health shows the backlog', async () => {
    await site.start([...many(400, (at) => withFact(['=', 'facts.rack', at])), collectionOf('Route')]);
    await pass(70);
    expect(health()).not.toHaveProperty('behindMs');
    site.stop();
    await site.start();
    puppetDb.run('web2', { Route: '1' }, Date.now());
    await pass(3);
    expect(answerTo(collectionOf('Route'))).toContain('web2');
    await pass(10);
    expect(health()).toEqual({
      atMs: expect.any(Number),
      behindMs: expect.toSatisfy((ms: number) => ms > 5000),
    });
    await pass(60);
    expect(health()).not.toHaveProperty('behindMs');
  });

  test.each([
    { queryMs: 10, polls: 60 },
    { queryMs: 200, polls: 30 },
  ])('if a query takes $queryMs ms, PuppetDB gets $polls polls a minute', async ({ queryMs, polls }) => {
    site.beforeRequest = () => sleep(queryMs);
    await site.start([members]);
    await pass(5);
    const before = puppetDb.queries.length;
    await pass(60);
    const listings = puppetDb.queries
      .slice(before)
      .filter(({ query }) => /catalog_timestamp|node_state/.test(JSON.stringify(query)));
    expect(listings.length).toBeGreaterThan(0.85 * polls);
    expect(listings.length).toBeLessThanOrEqual(polls);
  });

  test('a change without a new timestamp is found by the periodic recheck', async () => {
    const atMs = Date.now();
    puppetDb.storeCatalog('web1', { Member: '1' }, atMs);
    await site.start([members], { recheckMs: 10_000 });
    puppetDb.storeCatalog('web1', { Member: 'other' }, atMs);
    await pass(11);
    expect(answerTo(members)).toContain('web1 changed');
  });

  test('rechecks use at most a tenth of the rate, and a requested answer does not wait for them', async () => {
    await site.start([...many(200, (at) => withFact(['=', 'facts.rack', at])), members], {
      recheckMs: 10_000,
    });
    await pass(40);
    const [before, afterMs] = [site.timesAsked(), Date.now()];
    site.store.ask(members, afterMs);
    await pass(0.5);
    expect(site.store.answerTo(members)?.asOfMs).toBeGreaterThanOrEqual(afterMs);
    await pass(59);
    expect(site.timesAsked() - before).toSatisfy((count: number) => count > 40 && count <= 61);
  });

  test("a change is noticed at once after PuppetDB's clock has been set back", async () => {
    await site.start([members]);
    puppetDb.run('other', {}, Date.now() + 3_600_000);
    await pass(5);
    puppetDb.run('web1', { Member: 'other' }, Date.now());
    await pass(3);
    expect(answerTo(members)).toContain('web1 changed');
  });

  test('a second PuppetDB whose clock is behind delays only the first of its changes', async () => {
    await site.start([members]);
    const runBehind = (value: string): void => {
      puppetDb.run('web1', { Member: value }, Date.now() - 600_000);
      puppetDb.run('other', {}, Date.now());
    };
    runBehind('1');
    await pass(61);
    runBehind('2');
    await pass(2);
    expect(site.store.answersTo(members)).toHaveLength(3);
  });
});

describe('one cause cannot starve another', () => {
  test('a busy site stays within the rate, and its queries do not delay collections', async () => {
    await site.start([...many(20, (at) => withFact(['>', 'facts.uptime', at])), members], {
      queriesPerMinute: 120,
    });
    for (let second = 3; second < 60; second += 1) {
      puppetDb.run('web2', second < 44 ? {} : { Member: '1' }, Date.now(), { facts: { uptime: second } });
      await pass(1);
    }
    expect(puppetDb.queries.length).toBeLessThanOrEqual(121);
    expect(answerTo(members)).toContain('web2 exported');
  });

  test('a slow query delays no other, pauses between repetitions, and is the only one reported as behind', async () => {
    const slow = withFact(['>', 'facts.uptime', 600]);
    await site.start([slow, members]);
    site.beforeRequest = (request) => JSON.stringify(request).includes('uptime') && sleep(25_000);
    for (let second = 0; second < 100; second += 2) {
      puppetDb.run('web1', { Member: `${second}` }, Date.now(), { facts: { uptime: second } });
      await pass(2);
      expect(site.store.answerTo(members)?.asOfMs).toBeGreaterThan(Date.now() - 2000);
    }
    expect(site.timesAsked('uptime')).toBe(2);
    expect(health()).toMatchObject({ behindMs: expect.any(Number), behindOnly: [slow.question] });
    await pass(60);
    expect(site.timesAsked('uptime')).toBe(3);
    expect(health()).not.toHaveProperty('behindMs');
  });

  test('a second service that is cut off reports its problem only once the first one has stopped', async () => {
    await site.start([members]);
    await site.start([], { send: () => Promise.reject(new PuppetDbError('PuppetDB is not listening')) });
    await pass(120);
    expect(site.store.writes.filter(({ text }) => text.includes('problem'))).toEqual([]);
    site.stop();
    await site.start([], { send: () => Promise.reject(new PuppetDbError('PuppetDB is not listening')) });
    expect(health()).toMatchObject({ problem: 'PuppetDB is not listening' });
  });
});

test.each([1, 2])('with %i services, an outage is reported, and changes no answer', async (services) => {
  for (let count = 0; count < services; count += 1) await site.start([members]);
  const before = answerTo(members);
  puppetDb.isDown = true;
  site.store.ask(members, Date.now());
  await pass(10);
  expect(health()).toMatchObject({ problem: 'PuppetDB is not listening' });
  expect(answerTo(members)).toBe(before);
  puppetDb.isDown = false;
  await pass(5);
  expect(health()).not.toHaveProperty('problem');
  expect(site.store.answersTo(members).map(({ sources }) => sources.length)).toEqual([1, 1]);
});

// Promise: reruns-keep-exports-secret
test('neither the store nor the log gets a parameter or the text of a refused query', async () => {
  const refused = draftQuestion('a query', { query: 'invalid hunter2' });
  await site.start([refused, members]);
  expect(answerTo(refused)).toContain('HTTP status 400');
  expect(answerTo(members)).toContain('web1');
  expect(JSON.stringify([site.store.writes, site.warnings])).not.toContain('hunter2');
  expect(secret.rowDigest('id', 'hunter2')).not.toBe(new QuestionSecret('other').rowDigest('id', 'hunter2'));
});

test('a question from another secret is reported, and never sent', async () => {
  await site.start([members], { secret: new QuestionSecret('other') });
  expect(answerTo(members)).toContain('--reruns-secret');
  expect(site.timesAsked()).toBe(0);
});

test('a question and a digest from Ruby are reproduced', () => {
  const id = 'bbd24830a144f8bb4ce4149143642c70';
  const query = queryOfQuestion(
    secret.decrypt(id, 'wd8/gemT/inW87jjkaL7GNUDHM6kOtt+lKIC6pSHLwm/E6JVPF+7k6ROoE6JZ3XS') ?? '',
  );
  expect(JSON.stringify(query)).toContain('["=","type","Sshkey"],["=","tag","web"]');
  const response = [
    { certname: 'web2', title: 'b', parameters: {} },
    { certname: 'web1', title: 'a', parameters: { é: [1.5, null, true], port: 80, b: null } },
  ];
  const rows = answerRows(query ?? { query }, response, (row) => secret.rowDigest(id, row));
  expect(sumOfDigests(rows.map(({ digest }) => digest))).toBe(221_945_036_010_140);
});
