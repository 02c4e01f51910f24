/** What the service adds to a query, and omits from its digest. */
import { expect, test } from 'vitest';
import { withCertname } from '../../../src/orchestration/puppetdb/added-certname.ts';
import { answerRows, queryOfQuestion } from '../../../src/orchestration/puppetdb/question-queries.ts';
import { steadySuffix } from '../../../src/orchestration/reruns/index.ts';
import { draftQuestion, secret } from '../reruns/support/memory-puppet-db.ts';
import { factQueries, factsAt } from './support/measured-facts.ts';
import { pass, ServiceSite } from './support/service-site.ts';

test.each(factQueries)(
  'the digest of $query omits only the measurements that it does not name',
  ({ query, rowsOf, isNamed = false }) => {
    const digestsOf = (id: string, at: number, size = 1): string =>
      answerRows(
        queryOfQuestion(JSON.stringify({ query }), id) ?? expect.fail(),
        rowsOf(factsAt(at, size)),
        (row) => secret.rowDigest(id, row),
      )
        .map(({ digest }) => digest)
        .join();
    const steady = `id${steadySuffix}`;
    expect(digestsOf(steady, 2) !== digestsOf(steady, 1)).toBe(isNamed);
    if (!isNamed) expect(digestsOf(steady, 1, 2)).not.toBe(digestsOf(steady, 1));
    // An earlier module has recorded it with them.
    expect(digestsOf('id', 2)).not.toBe(digestsOf('id', 1));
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
