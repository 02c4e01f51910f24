import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Report } from '../../../src/orchestration/puppetdb/answers.ts';
import { runTiming } from '../../../src/orchestration/puppetdb/run-timing.ts';
import type { NodeEvidence } from '../../../src/orchestration/puppetdb/run-timing.ts';

const seconds = (min: number, max: number): fc.Arbitrary<number> =>
  fc.integer({ min, max }).map((value) => value * 1_000);
const skew = fc.oneof(fc.constant(0), seconds(-200, 200), seconds(-90_000, 90_000));
const delay = fc.oneof(fc.constant(0), seconds(0, 600));

/** One node's consecutive runs. True time is PuppetDB's. */
const sites = fc.record({
  nodeSkewMs: skew,
  serverSkewsMs: fc.tuple(skew, skew),
  orderedAtMs: seconds(0, 600).map((ms) => ms + 500),
  storesFacts: fc.boolean(),
  resubmitsFacts: fc.boolean(),
  runs: fc.array(
    fc.record({
      pauseMs: seconds(1, 120),
      startupMs: seconds(0, 20),
      compileMs: seconds(1, 90),
      applyMs: seconds(1, 90),
      compiles: fc.boolean(),
      catalogServer: fc.constantFrom(0, 1),
      reportServer: fc.constantFrom(0, 1),
      reportDelayMs: delay,
      submitDelayMs: delay,
      // PuppetDB's queue can store the three parts of a run in any order.
      queueMs: fc.record({ facts: delay, catalog: delay, report: delay }),
    }),
    { minLength: 1, maxLength: 5 },
  ),
});
type Site = typeof sites extends fc.Arbitrary<infer T> ? T : never;

interface Timeline {
  readonly runs: readonly { readonly report: Report; readonly startMs: number; readonly requestMs: number }[];
  /** Every state that a query can see, in order. */
  readonly states: readonly NodeEvidence[];
}

/** Starts with an ordinary run long ago. */
const timelineOf = (site: Site): Timeline => {
  const changes: (readonly [atMs: number, apply: (state: NodeEvidence) => NodeEvidence])[] = [];
  const earlier = site.runs.slice(0, 1).map((run) => ({ ...run, compiles: true }));
  let endMs = -3_600_000;
  const runs = [...earlier, ...site.runs].map((run, index) => {
    const startMs = (index === 1 ? 0 : endMs) + run.pauseMs;
    const requestMs = startMs + run.startupMs;
    const compiledMs = requestMs + run.compileMs;
    endMs = compiledMs + (run.compiles ? run.applyMs : 0);
    const submission = (server: 0 | 1, atMs: number, delayMs: number) => ({
      transaction: `${index}`,
      producer: `puppet${server}`,
      producedAtMs: atMs + site.serverSkewsMs[server],
      receivedAtMs: atMs + delayMs,
    });
    const catalog = submission(run.catalogServer, compiledMs, 0);
    const report: Report = {
      ...submission(run.reportServer, endMs + run.reportDelayMs, run.submitDelayMs),
      node: 'web1',
      hash: `${index}`,
      status: run.compiles ? 'changed' : 'failed',
      cachedCatalogStatus: 'not_used',
      environment: 'production',
      isNoop: false,
      hasPendingChanges: false,
      isAllSkipped: false,
      isFromDaemon: true,
      resourceCount: 1,
      skippedCount: 0,
      startedAtMs: startMs + site.nodeSkewMs,
      durationMs: endMs - startMs,
      retrievalMs: run.compiles ? run.compileMs : undefined,
      applicationMs: run.compiles ? run.applyMs : undefined,
    };
    if (site.storesFacts)
      for (const atMs of site.resubmitsFacts ? [requestMs, endMs] : [requestMs])
        changes.push([
          atMs + run.queueMs.facts,
          (state) => ({ ...state, factsAtMs: Math.max(atMs, state.factsAtMs ?? atMs) }),
        ]);
    if (run.compiles)
      changes.push([
        compiledMs + run.queueMs.catalog,
        (state) => ((state.catalog?.receivedAtMs ?? -Infinity) < compiledMs ? { ...state, catalog } : state),
      ]);
    changes.push([
      report.receivedAtMs + run.queueMs.report,
      (state) => ({ ...state, reports: [...state.reports, report] }),
    ]);
    return { report, startMs, requestMs };
  });
  let state: NodeEvidence = { reports: [] };
  return { runs, states: changes.toSorted(([a], [b]) => a - b).map(([, apply]) => (state = apply(state))) };
};

test('a run that requested its catalog before the order never counts', async () => {
  await fc.assert(
    fc.property(sites, (site) => {
      const { runs, states } = timelineOf(site);
      const tooEarly = new Set(
        runs.filter(({ requestMs }) => requestMs <= site.orderedAtMs).map(({ report }) => report),
      );
      const counted = states.flatMap((state) => runTiming(state, site.orderedAtMs).startedAfterOrder);
      expect(counted.filter((report) => tooEarly.has(report))).toEqual([]);
    }),
    { numRuns: 1_000 },
  );
});

test('once everything has arrived, all runs that started after the order count, in the order in which they ran', async () => {
  await fc.assert(
    fc.property(sites, (site) => {
      const { runs, states } = timelineOf(site);
      const expected = runs.filter(({ startMs }) => startMs > site.orderedAtMs).map(({ report }) => report);
      const { startedAfterOrder: after } = runTiming(states.at(-1) ?? { reports: [] }, site.orderedAtMs);
      expect(after.filter((report) => expected.includes(report))).toEqual(expected);
    }),
    { numRuns: 1_000 },
  );
});

test("without facts and catalogs, a late report never counts if the node's clock is not ahead", async () => {
  await fc.assert(
    fc.property(sites, (site) => {
      const { runs } = timelineOf({ ...site, nodeSkewMs: -Math.abs(site.nodeSkewMs) });
      const { startedAfterOrder: after } = runTiming(
        { reports: runs.map(({ report }) => report) },
        site.orderedAtMs,
      );
      expect(
        runs.filter(({ report, startMs }) => after.includes(report) && startMs <= site.orderedAtMs),
      ).toEqual([]);
    }),
  );
});

test('without facts and catalogs, the reports of a node with a correct clock count however late they are', async () => {
  await fc.assert(
    fc.property(sites, (site) => {
      const { runs } = timelineOf({ ...site, nodeSkewMs: 0 });
      const { startedAfterOrder: after } = runTiming(
        { reports: runs.map(({ report }) => report) },
        site.orderedAtMs,
      );
      expect(after).toEqual(
        runs.filter(({ startMs }) => startMs > site.orderedAtMs).map(({ report }) => report),
      );
    }),
  );
});
