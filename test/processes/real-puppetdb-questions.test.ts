/** The question service against a real PuppetDB. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PuppetDb, QuestionService, readTlsFiles } from '../../src/orchestration/puppetdb/index.ts';
import type { Source } from '../../src/orchestration/reruns/index.ts';
import { compareFilter } from '../orchestration/puppetdb/support/filter-property.ts';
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
});
