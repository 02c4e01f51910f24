/** Fills a history with made-up runs, through the code that archives real ones. */
import { HistoryDatabase } from '../../../src/console/history/database.ts';
import {
  newRun,
  withEvent,
  withResult,
  withRun,
  type StoredEntry,
} from '../../../src/console/history/records.ts';
import { RerunChanges } from '../../../src/console/history/rerun-changes.ts';
import { boltDescription, type StepResult } from '../../../src/orchestration/plans/model/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';

export interface MadeRun {
  readonly plan: string;
  readonly run: string;
  readonly atMs: number;
  readonly by: string;
  readonly nodes: readonly string[];
  /** The run fails on its first node. */
  readonly cause?: string | undefined;
  /** Makes the run an operation of this Bolt process. */
  readonly bolt?: string | undefined;
  readonly triggeredBy?: string;
  /** Makes the run an automatic rerun with this reason. */
  readonly reason?: string;
  readonly approver?: string | undefined;
}

const entryOf = ({
  plan,
  run,
  atMs,
  by,
  nodes,
  cause,
  approver,
  bolt,
  triggeredBy,
  reason,
}: MadeRun): StoredEntry => {
  const one = planOfWork(plan, { kind: 'agent', tags: [] }, nodes, {});
  const description = bolt === undefined ? reason : boltDescription(bolt);
  const steps = (description === undefined ? ['stop', 'upgrade', 'start'] : ['start']).flatMap((name) =>
    one.steps.map((step) => ({ ...step, name, line: description === undefined ? 1 : 0 })),
  );
  const planned = { ...one, steps, ...(description !== undefined && { description }) };
  let entry = withRun(newRun(plan, run, atMs, by), { plan: planned, noop: false, skip: [] }, 1);
  if (triggeredBy !== undefined) entry = { ...entry, summary: { ...entry.summary, triggeredBy } };
  if (approver !== undefined)
    entry = withEvent(entry, {
      id: '',
      number: 1,
      atMs,
      kind: 'approved',
      by: approver,
      plan,
      run,
      step: 'gate',
    });
  const results = steps.map(({ name }): StepResult => {
    if (cause === undefined || name !== 'start')
      return { name, outcome: 'changed', done: nodes, leftOut: {} };
    const failure = { outcome: 'failed', cause } as const;
    return { name, ...failure, done: nodes.slice(1), leftOut: { [nodes[0] ?? '']: failure } };
  });
  const end = cause === undefined ? ({ outcome: 'ok' } as const) : ({ outcome: 'failed', cause } as const);
  return withResult(entry, { ...end, steps: results }, atMs + 1000);
};

export const makeHistory = async (directory: string, runs: Iterable<MadeRun>): Promise<void> => {
  const database = await HistoryDatabase.open(directory);
  const entries: StoredEntry[] = [];
  const changes = new RerunChanges();
  for (const run of runs) {
    const { summary, details } = entryOf(run);
    entries.push({ summary: changes.assign(summary), details });
    if (entries.length === 50) await database.write({ entries: entries.splice(0) });
  }
  await database.write({ entries, gaps: [{ reason: 'before_first_start', untilMs: 1 }] });
  await database.close();
};
