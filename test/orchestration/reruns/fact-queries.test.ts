/** Queries that return measurements or select no `certname`, with each mix of this release and earlier ones. */
import { describe, expect, test } from 'vitest';
import { withCertname } from '../../../src/orchestration/puppetdb/added-certname.ts';
import { answerRows, queryOfQuestion } from '../../../src/orchestration/puppetdb/question-queries.ts';
import {
  extendedSuffix,
  nextAnswer,
  readAnswer,
  readQuestion,
  steadySuffix,
  sumOfDigests,
  type AnswerRow,
} from '../../../src/orchestration/reruns/index.ts';
import { extendedFactsAt } from '../puppetdb/support/measured-facts.ts';
import { draftQuestion, MemoryPuppetDb, secret } from './support/memory-puppet-db.ts';
import { ModelSite } from './support/model-site.ts';
import { names } from './support/sites.ts';

/** `earlier` stands for what releases before 0.5 have stored. */
type Release = 'earlier' | '0.5' | 'present';

/** The ID as a release understands it. */
const understood = (id: string, release: Release): string =>
  ({ earlier: '', '0.5': id.replace(extendedSuffix, ''), present: id })[release];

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

  /** Each run has another uptime, and three resources. `renewal` changes what only the extended list omits. */
  produce(node: string, port = 80, { noop = false, renewal = 1 } = {}): void {
    const { nowMs } = this.model;
    const exports = { A: `${port}`, B: '', C: '' };
    this.puppetDb.run(node, exports, nowMs, {
      facts: { port, uptime_seconds: nowMs, ...extendedFactsAt(renewal) },
    });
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
    const asked = queryOfQuestion(JSON.stringify({ query: this.#query }), understood(id, release));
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
    if (this.module === 'earlier' || this.#query !== allFacts)
      return { ...question, digest: digestOf(question.question, 'earlier') };
    const isExtended = this.module === 'present';
    const id = question.question + (isExtended ? extendedSuffix : '');
    const steady = digestOf(id + steadySuffix, '0.5');
    const full = digestOf(id + steadySuffix, isExtended ? 'present' : 'earlier');
    return { ...question, question: id, digest: full, digests: { steady, full } };
  }

  #answer(id: string, afterMs: number): void {
    const key = `reruns/answers/${id}`;
    const read = readAnswer(this.model.futures.get(key)?.value);
    const stored = read.ok ? read.value : undefined;
    const addsNames = this.#service !== 'earlier';
    const { measurements } = queryOfQuestion('{"query":""}', understood(id, this.#service)) ?? {};
    const rows = this.#rows(id, this.#service, { addsNames });
    const isTrial = (node: string): boolean => (node === '' ? this.#trials.size > 0 : this.#trials.has(node));
    const answer = nextAnswer(stored, {
      asOfMs: this.model.nowMs,
      isCollection: false,
      rows,
      earlierRows: this.#earlierRows.get(id),
      runOf: (node) => (isTrial(node) ? { trial: { kind: 'noop' } } : {}),
      ...(addsNames && { hasAddedNames: true as const }),
      ...(measurements?.list === 'basic' && { omitsMeasurements: true as const }),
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

test.each([
  ['present', 'present', 0],
  ['present', '0.5', 2],
  ['0.5', 'present', 2],
] as const)(
  'with the %s module and the %s service, renewed credentials cause %i reruns',
  (module, service, count) => {
    const site = siteOf(allFacts, module, service);
    site.produce('web1', 80, { renewal: 2 });
    expect([site.pass().length, site.codes()]).toEqual([count, ['current', 'current']]);
    site.produce('web2', 80);
    expect(site.pass()).toEqual([]);
  },
);

test('a new uptime reruns nobody, and is not blamed for a real change', () => {
  const site = siteOf(allFacts, 'present', 'present');
  site.produce('web1', 80, { noop: true });
  expect(site.pass()).toEqual([]);
  site.produce('web2', 81);
  expect(site.pass()).toEqual(names('lb', 2).map((node) => `${node}: web2 changed the result of a query`));
});

// Promise: reruns-are-bounded
describe.each(
  (
    [
      ['earlier', '0.5'],
      ['0.5', 'present'],
    ] as const
  ).flatMap((pair) => pair.flatMap((module) => pair.map((service) => [module, service, ...pair] as const))),
)('with the %s module and the %s service, between %s and %s', (module, service, older, newer) => {
  const other = (release: Release): Release => (release === newer ? older : newer);

  test('a new fact while the service is replaced arrives', () => {
    const site = siteOf(allFacts, module, service);
    site.produce('web1', 81);
    site.startService(other(service));
    expect([site.pass().length, site.codes()]).toEqual([2, ['current', 'current']]);
  });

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

test.each([
  ['resources', allResources, 'earlier', 'earlier'],
  ['facts', allFacts, '0.5', '0.5'],
  ['facts', allFacts, 'present', '0.5'],
] as const)(
  'a change of %s that has broken a consumer stays stopped when the service is upgraded (%#)',
  (_, query, module, service) => {
    const site = siteOf(query, module, service);
    Object.assign(site.model.manifests.get('lb1') ?? {}, { failing: ['Service[haproxy]'] });
    site.produce('web1', 81);
    expect(site.pass()).toHaveLength(1);
    // Otherwise lb2 would also wait for lb1 to try any later change.
    site.model.put('reruns/paused/lb1', {});
    site.startService('present');
    expect([site.pass(), site.model.report('lb2')?.code]).toEqual([[], 'bad_change']);
  },
);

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
