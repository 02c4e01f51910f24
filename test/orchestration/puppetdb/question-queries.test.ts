/** What the service adds to a query, and omits from its digest. */
import { expect, test } from 'vitest';
import { withCertname } from '../../../src/orchestration/puppetdb/added-certname.ts';
import { answerRows, queryOfQuestion } from '../../../src/orchestration/puppetdb/question-queries.ts';
import { extendedSuffix, steadySuffix } from '../../../src/orchestration/reruns/index.ts';
import { draftQuestion, secret } from '../reruns/support/memory-puppet-db.ts';
import { extendedFactQueries, extendedFactsAt, factQueries, factsAt } from './support/measured-facts.ts';
import { pass, ServiceSite } from './support/service-site.ts';

const [basicId, extendedId] = [`id${steadySuffix}`, `id${extendedSuffix}${steadySuffix}`];

test.each([
  ...factQueries.map((one) => ({ ...one, facts: factsAt, steady: basicId, earlier: 'id' })),
  ...factQueries.map((one) => ({ ...one, facts: factsAt, steady: extendedId, earlier: 'id' })),
  ...extendedFactQueries.map((one) => ({
    ...one,
    facts: extendedFactsAt,
    steady: extendedId,
    earlier: basicId,
  })),
])(
  'the digest of $query as $steady omits only the measurements that it does not name',
  ({ query, rowsOf, isNamed = false, facts, steady, earlier }) => {
    const digestsOf = (id: string, at: number, size = 1): string =>
      answerRows(
        queryOfQuestion(JSON.stringify({ query }), id) ?? expect.fail(),
        rowsOf(facts(at, size)),
        (row) => secret.rowDigest(id, row),
      )
        .map(({ digest }) => digest)
        .join();
    expect(digestsOf(steady, 2) !== digestsOf(steady, 1)).toBe(isNamed);
    if (!isNamed) expect(digestsOf(steady, 1, 2)).not.toBe(digestsOf(steady, 1));
    // An earlier module has recorded it with them.
    expect(digestsOf(earlier, 2)).not.toBe(digestsOf(earlier, 1));
  },
);

test('certname is added to the text of PQL, whose large integers must stay exact', () => {
  const parsed = ['from', 'facts', ['extract', ['name'], ['=', 'value', 2 ** 53]]];
  expect(withCertname(' facts [name] { value = 9007199254740993 }', parsed)?.query).toBe(
    ' facts [certname, name] { value = 9007199254740993 }',
  );
});

test.each([
  [['from', 'facts']],
  [['from', 'facts', ['extract', ['value', 'certname']]]],
  [['from', 'facts', ['extract', [['function', 'count']]]]],
  [['from', 'facts', ['extract', ['function', 'count']]]],
  [['from', 'facts', ['extract', 'value', ['group_by', 'value']]]],
  [['from', 'facts', ['extract', 'value'], ['limit', 1]]],
  [['from', 'environments', ['extract', 'name']]],
])('certname is not added to %j', (query) => {
  expect(withCertname(query, query)).toBeUndefined();
});

test('the service names the producers of a steady question, and stores no answer for a new uptime', async () => {
  const site = new ServiceSite();
  const plain = draftQuestion('a query', { query: ['from', 'inventory', ['extract', ['facts']]] });
  const steady = { ...plain, question: plain.question + steadySuffix };
  // So an earlier service decrypts it too.
  expect(Buffer.from(steady.question, 'hex').toString('hex')).toBe(plain.question);
  site.puppetDb.run('web1', {}, Date.now(), { facts: factsAt(1) });
  await site.start([plain, steady]);
  expect(site.store.answerTo(steady)).toMatchObject({ omitsMeasurements: true, hasAddedNames: true });
  expect(site.sourceOf(plain, 'web1')?.digest).toBe(
    secret.rowDigest(plain.question, { facts: { clientnoop: false, ...factsAt(1) } }),
  );
  const countsAfter = async (facts: ReturnType<typeof factsAt>): Promise<readonly number[]> => {
    site.puppetDb.run('web1', {}, Date.now(), { facts });
    await pass(5);
    return [plain, steady].map((question) => site.store.answersTo(question).length);
  };
  expect(await countsAfter(factsAt(2))).toEqual([2, 1]);
  expect(await countsAfter(factsAt(2, 2))).toEqual([3, 2]);
});

test('an answer that omits the extended list is not marked like one that omits the basic list', async () => {
  const site = new ServiceSite();
  const plain = draftQuestion('a query', { query: ['from', 'inventory', ['extract', ['facts']]] });
  const basic = { ...plain, question: plain.question + steadySuffix };
  const extended = { ...plain, question: plain.question + extendedSuffix + steadySuffix };
  site.puppetDb.run('web1', {}, Date.now(), { facts: extendedFactsAt(1) });
  await site.start([basic, extended]);
  site.puppetDb.run('web1', {}, Date.now(), { facts: extendedFactsAt(2) });
  await pass(5);
  expect(site.store.answersTo(basic).map(({ omitsMeasurements }) => omitsMeasurements)).toEqual([true, true]);
  expect(site.store.answersTo(extended)).toHaveLength(1);
  expect(site.store.answerTo(extended)).not.toHaveProperty('omitsMeasurements');
  expect(site.sourceOf(extended, 'web1')).toBeDefined();
});
