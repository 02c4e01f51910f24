/** The question service against a real PuppetDB. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PuppetDb, QuestionService, readTlsFiles } from '../../src/orchestration/puppetdb/index.ts';
import { withCertname } from '../../src/orchestration/puppetdb/added-certname.ts';
import {
  answerRows,
  queryOfQuestion,
  type QuestionQuery,
} from '../../src/orchestration/puppetdb/question-queries.ts';
import {
  steadySuffix,
  extendedSuffix,
  sumOfDigests,
  type AnswerRow,
  type Source,
} from '../../src/orchestration/reruns/index.ts';
import { compareFilter } from '../orchestration/puppetdb/support/filter-property.ts';
import {
  extendedFactQueries,
  extendedFactsAt,
  factQueries,
  factsAt,
} from '../orchestration/puppetdb/support/measured-facts.ts';
import { ServiceStore } from '../orchestration/puppetdb/support/service-store.ts';
import { collectionOf, draftQuestion, secret } from '../orchestration/reruns/support/memory-puppet-db.ts';
import { partsOfRun, type PlayedRun, type RunParts } from '../support/played-runs.ts';
import { eventually } from '../support/process-cluster.ts';
import { missingForPuppetDb, RealPuppetDb } from '../support/real-puppet-db.ts';

const missing = missingForPuppetDb();
if (missing !== undefined) console.warn(`SKIPPED: no real PuppetDB is asked questions (Debian: ${missing})`);

describe.skipIf(missing !== undefined)("with Debian's PuppetDB", () => {
  let real: RealPuppetDb;
  let puppetDb: PuppetDb;

  beforeAll(async () => {
    real = await RealPuppetDb.start();
    puppetDb = new PuppetDb({ url: real.url, tls: () => readTlsFiles(real.tls) });
  });
  afterAll(async () => {
    puppetDb?.close();
    await real?.close();
  });

  test('changes are attributed to their runs, also across restarts of the service', async () => {
    const store = new ServiceStore();
    const members = collectionOf('Balancermember');
    const ports = draftQuestion('a query', { query: 'inventory[certname, facts.port] { facts.port > 1 }' });
    let stop = new AbortController();
    onTestFinished(() => stop.abort());
    const start = (): void => {
      stop = new AbortController();
      void new QuestionService({
        client: store.client,
        send: (request, signal) => puppetDb.send(request, signal),
        secret,
        queriesPerMinute: 600,
        recheckMs: 3_600_000,
        monotonicMs: () => performance.now(),
        sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
        logger: console,
      }).run(stop.signal);
    };
    const run = (port: number, more: PlayedRun = {}, node = 'web1'): RunParts =>
      partsOfRun(real, node, {
        facts: { port },
        resources: [{ type: 'Balancermember', title: 'shop', exported: true, parameters: { port } }],
        ...more,
      });
    const web1 = (question = members): Source | undefined =>
      store.answerTo(question)?.sources.find(({ name }) => name === 'web1');
    const firstAfter = async (action: () => Promise<unknown>): Promise<Source | undefined> => {
      const [count, digest] = [store.answersTo(members).length, web1()?.digest];
      await action();
      await eventually('web1 has changed', async () => web1()?.digest !== digest);
      const versions = store
        .answersTo(members)
        .slice(count)
        .flatMap(({ sources }) => sources);
      return versions.find((source) => source.name === 'web1' && source.digest !== digest);
    };

    await run(80).all();
    for (const question of [members, ports]) store.ask(question);
    start();
    await eventually('both are answered', async () => web1() !== undefined && web1(ports) !== undefined);
    const meant = web1()?.digest;
    expect(await firstAfter(run(81, { noop: true }).all)).toMatchObject({ trial: { kind: 'noop', meant } });
    await eventually('the facts are a trial', async () => web1(ports)?.trial !== undefined);

    const real81 = run(81, { status: 'failed' });
    await real81.facts();
    await eventually('the facts are meant', async () => web1(ports)?.trial === undefined);
    expect(web1()?.trial).toBeDefined();
    await real81.catalog();
    await eventually('the export is meant', async () => web1()?.trial === undefined);
    expect(web1()?.run).toBe('running');
    await real81.report();
    await eventually('its run has failed', async () => web1()?.run === 'failed');
    await run(81).all();
    await eventually('its run has succeeded', async () => web1()?.run === undefined);

    const whileDown = (port: number) => async () => {
      stop.abort();
      await run(port, { environment: 'feature' }).all();
      start();
    };
    expect((await firstAfter(whileDown(82)))?.trial?.kind).toBe('environment');
    stop.abort();
    await run(83, { environment: 'feature' }).all();
    expect(await firstAfter(whileDown(84))).not.toHaveProperty('trial');
    expect(await firstAfter(run(85).all)).not.toHaveProperty('trial');

    await run(80, {}, 'web2').all();
    await eventually(
      'the duplicate is found',
      async () => store.answerTo(members)?.duplicates?.[0]?.producers.join() === 'web1,web2',
    );
    expect(await firstAfter(() => real.deactivate('web1'))).toEqual(
      expect.not.objectContaining({ trial: expect.anything() }),
    );
    expect(store.record('reruns/answers/nodes')).toEqual({ activeCount: 1, inactive: ['web1'] });
  });

  test('the filter never skips a question whose answer has changed', async () => {
    const result = await compareFilter(real, puppetDb);
    expect(result.missed).toEqual([]);
    expect(result.changed).toBeGreaterThan(result.all / 50);
    expect(result.affected).toBeLessThan(result.all * 0.6);
  });

  const { signal } = new AbortController();
  const rowsOf = async (query: QuestionQuery): Promise<readonly AnswerRow[]> =>
    answerRows(query, await puppetDb.send({ kind: 'question', query: query.query }, signal), (row) =>
      secret.rowDigest('id', row),
    );
  const digestOf = (rows: readonly AnswerRow[]): number => sumOfDigests(rows.map(({ digest }) => digest));

  test('with certname added, a query returns the same rows, and each names its node', async () => {
    const resources = [{ type: 'Member', title: 'same', exported: true, parameters: { port: 80 } }];
    for (const node of ['twin1', 'twin2']) {
      await partsOfRun(real, node, {
        facts: { port: 80 },
        packages: [['nginx', '1', 'apt']],
        resources,
      }).all();
      await real.command('replace_catalog_inputs&version=1', {
        certname: node,
        producer_timestamp: new Date().toISOString(),
        catalog_uuid: randomUUID(),
        inputs: [['hiera', 'port']],
      });
    }
    for (const query of [
      'nodes[facts_environment] {}',
      'inventory[facts] {}',
      'inventory [ facts.port, environment ] { facts.port = 80 }',
      'facts[value] { name = "port" order by value }',
      'fact_contents[path, value] { certname in nodes[certname] {} }',
      'factsets[environment] {}',
      'resources[title, parameters] { type = "Member" }',
      'catalogs[environment] {}',
      'reports[status] { latest_report? = true }',
      ['from', 'facts', ['extract', 'value', ['=', 'name', 'port']]],
      'package_inventory[package_name, version] {}',
      ['from', 'catalog_inputs', ['extract', 'inputs']],
      ['from', 'catalog_input_contents', ['extract', ['type', 'name']]],
      'edges[relationship] {}',
      'events[status] {}',
    ]) {
      const parsed =
        typeof query === 'string' ? await puppetDb.send({ kind: 'parse', query }, signal) : query;
      const extended = withCertname(query, parsed) ?? expect.fail(`${String(query)} stays as it is`);
      const [plain, named] = [
        await rowsOf({ query }),
        await rowsOf({ query: extended.query, hasAddedNames: true }),
      ];
      expect([named.length, digestOf(named)], String(query)).toEqual([plain.length, digestOf(plain)]);
      // The played runs have neither edges nor events.
      if (!/^(edges|events)/.test(String(query)))
        expect(
          named.map(({ node }) => node),
          String(query),
        ).toEqual(expect.arrayContaining(['twin1', 'twin2']));
    }
    for (const query of [
      'facts[count()] {}',
      'facts[name] { group by name }',
      'facts[name] { limit 1 }',
      'facts[] {}',
    ])
      expect(
        withCertname(query, await puppetDb.send({ kind: 'parse', query }, signal)),
        query,
      ).toBeUndefined();
  });

  test.each([
    { id: steadySuffix, queries: factQueries, measure: factsAt },
    { id: extendedSuffix + steadySuffix, queries: extendedFactQueries, measure: extendedFactsAt },
  ])(
    'new measurements change only the digests of the $id queries that name them',
    async ({ id, queries, measure }) => {
      const digestsAfter = async (facts: ReturnType<typeof factsAt>): Promise<readonly number[]> => {
        await partsOfRun(real, 'measured', { facts }).all();
        const digests: number[] = [];
        for (const { query } of queries)
          digests.push(
            digestOf(await rowsOf(queryOfQuestion(JSON.stringify({ query }), id) ?? expect.fail())),
          );
        return digests;
      };
      const [first, measured, resized] = [
        await digestsAfter(measure(1)),
        await digestsAfter(measure(2)),
        await digestsAfter(measure(3, 2)),
      ];
      expect(queries.filter((_, at) => measured[at] !== first[at])).toEqual(
        queries.filter(({ isNamed }) => isNamed),
      );
      expect(queries.filter((_, at) => resized[at] === measured[at])).toEqual([]);
    },
  );
});
