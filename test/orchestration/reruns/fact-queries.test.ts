/** Queries that return measurements or select no `certname`, with each mix of this release and earlier ones. */
import { describe, expect, test } from 'vitest';
import { withCertname } from '../../../src/orchestration/puppetdb/added-certname.ts';
import { answerRows, queryOfQuestion } from '../../../src/orchestration/puppetdb/question-queries.ts';
import {
  nextAnswer,
  readAnswer,
  readQuestion,
  steadySuffix,
  sumOfDigests,
  type AnswerRow,
} from '../../../src/orchestration/reruns/index.ts';
import { draftQuestion, MemoryPuppetDb, secret } from './support/memory-puppet-db.ts';
import { ModelSite } from './support/model-site.ts';
import { names } from './support/sites.ts';

type Release = 'earlier' | 'present';

const allFacts = ['from', 'inventory', ['extract', ['facts']]];
const allResources = ['from', 'resources', ['extract', ['type', 'parameters']]];

/** The model site with a service that answers one query from the in-memory PuppetDB. */
class QuerySite {
  readonly model = new ModelSite({ loop_runs_max: 2 });
  readonly puppetDb = new MemoryPuppetDb();
  module: Release = 'present';
  readonly #query: unknown;
  #service: Release = 'present';
  #earlierRows = new Map<string, readonly AnswerRow[]>();
  readonly #trials = new Set<string>();

  constructor(query: unknown) {
    this.#query = query;
    this.model.isServiceStalled = true;
  }

  startService(release: Release): void {
    this.#service = release;
    this.#earlierRows = new Map();
  }

  /** Each run has another uptime, and three resources. */
  produce(node: string, port = 80, { noop = false } = {}): void {
    const { nowMs } = this.model;
    const exports = { A: `${port}`, B: '', C: '' };
    this.puppetDb.run(node, exports, nowMs, { facts: { port, uptime_seconds: nowMs } });
    if (noop) this.#trials.add(node);
    else this.#trials.delete(node);
  }

  add(...nodes: readonly string[]): void {
    const draftOf = (): object => ({ inputs: [this.#input()] });
    for (const node of nodes) this.model.add(node, Object.defineProperty({}, 'draft', { get: draftOf }));
    this.pass(30);
  }

  /** Returns the reruns that have started meanwhile. */
  pass(seconds = 60): readonly string[] {
    const before = this.model.reruns.length;
    for (let second = 0; second < seconds; second += 1) {
      for (const [key, { value }] of this.model.futures) {
        const question = key.startsWith('reruns/questions/') ? readQuestion(value) : undefined;
        if (question?.ok === true)
          this.#answer(key.slice('reruns/questions/'.length), question.value.afterMs);
      }
      this.model.pass(1);
    }
    return this.model.reruns.slice(before);
  }

  codes(): readonly string[] {
    return this.model.reports().map(({ code }) => code);
  }

  #rows(id: string, release: Release, { addsNames = false } = {}): readonly AnswerRow[] {
    const asked = queryOfQuestion(JSON.stringify({ query: this.#query }), release === 'present' ? id : '');
    const extended = addsNames ? withCertname(this.#query, this.#query) : undefined;
    const query = {
      ...asked,
      query: extended?.query ?? this.#query,
      ...(extended && { hasAddedNames: true as const }),
    };
    return answerRows(query, this.puppetDb.rows(query.query), (row) => secret.rowDigest(id, row));
  }

  #input(): object {
    const question = draftQuestion('a query', { query: this.#query });
    const digestOf = (id: string, release: Release): number =>
      sumOfDigests(this.#rows(id, release).map(({ digest }) => digest));
    const steadyId = question.question + steadySuffix;
    const digests = { steady: digestOf(steadyId, 'present'), full: digestOf(steadyId, 'earlier') };
    return {
      ...question,
      digest: digestOf(question.question, 'earlier'),
      ...(this.module === 'present' && this.#query === allFacts && { digests }),
    };
  }

  #answer(id: string, afterMs: number): void {
    const key = `reruns/answers/${id}`;
    const read = readAnswer(this.model.futures.get(key)?.value);
    const stored = read.ok ? read.value : undefined;
    const isPresent = this.#service === 'present';
    const rows = this.#rows(id, this.#service, { addsNames: isPresent });
    const isTrial = (node: string): boolean => (node === '' ? this.#trials.size > 0 : this.#trials.has(node));
    const answer = nextAnswer(stored, {
      asOfMs: this.model.nowMs,
      isCollection: false,
      rows,
      earlierRows: this.#earlierRows.get(id),
      runOf: (node) => (isTrial(node) ? { trial: { kind: 'noop' } } : {}),
      ...(isPresent && { hasAddedNames: true as const }),
      ...(isPresent && id.endsWith(steadySuffix) && { omitsMeasurements: true as const }),
    });
    this.#earlierRows.set(id, rows);
    if (answer.sources !== stored?.sources || stored.asOfMs < afterMs) this.model.put(key, answer);
  }
}

const siteOf = (query: unknown, module: Release, service: Release, producers = 4): QuerySite => {
  const site = new QuerySite(query);
  site.module = module;
  site.startService(service);
  for (const node of names('web', producers)) site.produce(node);
  site.add('lb1', 'lb2');
  return site;
};

const other = (release: Release): Release => (release === 'present' ? 'earlier' : 'present');

test('a new uptime reruns nobody, and is not blamed for a real change', () => {
  const site = siteOf(allFacts, 'present', 'present');
  site.produce('web1', 80, { noop: true });
  expect(site.pass()).toEqual([]);
  site.produce('web2', 81);
  expect(site.pass()).toEqual(names('lb', 2).map((node) => `${node}: web2 changed the result of a query`));
});

// Promise: reruns-are-bounded
describe.each([
  ['earlier', 'earlier'],
  ['earlier', 'present'],
  ['present', 'earlier'],
  ['present', 'present'],
] as const)('with the %s module and the %s service', (module, service) => {
  test.each([
    ['facts', allFacts],
    ['resources', allResources],
  ])('an upgrade or a rollback reruns no consumer of %s, and changes still do', (_, query) => {
    const site = siteOf(query, module, service);
    const steps = [
      () => undefined,
      () => site.startService(other(service)),
      () => {
        site.module = other(module);
        site.model.run('lb1');
      },
      () => site.startService(service),
    ];
    for (const [at, step] of steps.entries()) {
      step();
      site.model.changeLeader();
      expect([site.pass(), site.codes()], `step ${at}`).toEqual([[], ['current', 'current']]);
      site.produce('web1', 81 + at);
      expect([site.pass().length, site.codes()], `step ${at}`).toEqual([2, ['current', 'current']]);
    }
  });

  test('a change while the service is replaced arrives, although each producer has several rows', () => {
    const site = siteOf(allResources, module, service);
    site.produce('web1', 81);
    site.puppetDb.deactivate('web4');
    site.startService(other(service));
    expect(site.pass()).toHaveLength(2);
    site.puppetDb.deactivate('web3');
    expect(site.pass()).toHaveLength(2);
  });

  test('a trial stays held while the service is replaced', () => {
    const site = siteOf(allFacts, module, service);
    site.produce('web1', 81, { noop: true });
    site.pass();
    site.startService(other(service));
    expect([site.pass(), site.codes()]).toEqual([[], ['trial', 'trial']]);
    site.produce('web1', 81);
    expect(site.pass()).toHaveLength(2);
  });

  test('a mass loss stays held while the service is replaced, until the producers are back', () => {
    const site = siteOf(allResources, module, service, 10);
    for (const node of names('web', 6)) site.puppetDb.deactivate(node);
    site.pass();
    site.startService(other(service));
    expect([site.pass(), site.codes()]).toEqual([[], ['mass_loss', 'mass_loss']]);
    for (const node of names('web', 6)) site.produce(node);
    expect([site.pass(), site.codes()]).toEqual([[], ['current', 'current']]);
  });
});

test('the first change after an upgrade is blamed on its producer, and from then on nodes are counted', () => {
  const site = siteOf(allResources, 'earlier', 'earlier', 5);
  site.startService('present');
  site.pass();
  site.puppetDb.deactivate('web5');
  expect(site.pass()).toEqual(names('lb', 2).map((node) => `${node}: web5 left the result of a query`));
  site.pass(600);
  for (const node of names('web', 3)) site.puppetDb.deactivate(node);
  site.pass();
  expect(site.model.report('lb1')?.detail).toContain('1 of its 4 producers');
});

test('a change that has broken a consumer stays stopped when the service is upgraded', () => {
  const site = siteOf(allResources, 'earlier', 'earlier');
  Object.assign(site.model.manifests.get('lb1') ?? {}, { failing: ['Service[haproxy]'] });
  site.produce('web1', 81);
  expect(site.pass()).toHaveLength(1);
  // Otherwise lb2 would also wait for lb1 to try any later change.
  site.model.put('reruns/paused/lb1', {});
  site.startService('present');
  expect([site.pass(), site.model.report('lb2')?.code]).toEqual([[], 'bad_change']);
});

test('one producer may leave, although it has most of the rows', () => {
  const site = new QuerySite(allResources);
  site.produce('web1');
  site.puppetDb.run('web2', { A: '80' }, site.model.nowMs);
  site.add('lb');
  site.puppetDb.deactivate('web1');
  expect(site.pass()).toEqual(['lb: web1 left the result of a query']);
});

// Promise: reruns-are-bounded
test('peers that list each other without certname stop rerunning each other', () => {
  const site = new QuerySite(allFacts);
  let runs = 0;
  site.model.onRun = ({ node }) => site.produce(node, (runs += 1));
  site.add('peer1', 'peer2');
  expect(site.pass(600).length).toBeLessThanOrEqual(8);
  expect(site.codes()).toContain('loop');
});
