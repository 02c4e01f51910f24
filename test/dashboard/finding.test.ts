/** Pages show what people look for: all approvers, paused nodes, and the end of a long line. */
import { expect, test } from 'vitest';
import { offersFor } from '../../src/dashboard/server/actions/offers.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import type { ArchivedRun } from '../../src/dashboard/server/facts/followed-archive.ts';
import { appendLines } from '../../src/dashboard/server/facts/printed-lines.ts';
import { archivedRunView } from '../../src/dashboard/server/views/archived-run.ts';
import { outputView } from '../../src/dashboard/server/views/output.ts';
import { rerunsView } from '../../src/dashboard/server/views/reruns.ts';
import { FakeFacts, snapshotOf } from './support/fake-facts.ts';

const window = { from: 0, count: 50 };
const address = { plan: 'deploy', run: 'r1' };
const entry = { id: 'e1', title: 'deploy', status: 'ok', startedAtMs: 1, isPartial: false, actions: [] };

test.each([
  ['asked orchestrator, approved ann, approved bob', 'unchanged', 'approved by ann, bob'],
  ['asked orchestrator, approved ann, refused bob', 'failed', 'refused by bob'],
  ['asked orchestrator, approved ann', 'cancelled', 'cancelled'],
  ['approved ann, asked orchestrator, approved bob', 'unchanged', 'approved by bob'],
])('after "%s", an archived step that is %s reads "%s"', (events, status, text) => {
  const run: ArchivedRun = {
    ...entry,
    actions: events.split(', ').map((event, atMs) => {
      const [kind = '', name] = event.split(' ');
      return { kind, by: `console:${name}`, atMs, step: 'gate' };
    }),
    steps: [{ name: 'gate', work: 'approve', status, nodes: [] }],
  };
  const { steps } = archivedRunView(run, { ...address, window }, offersFor(noRights, undefined));
  expect(steps).toMatchObject([{ status: text }]);
});

test('the filter of reruns finds a paused node that is up to date', () => {
  const facts = new FakeFacts();
  const current = {
    status: 'current',
    code: 'current',
    detail: '',
    needsAttention: false,
    inputs: [],
  } as const;
  const nodes = [
    { ...current, node: 'web1' },
    { ...current, node: 'web2', pausedBy: 'ann' },
  ];
  facts.reruns = { isLoaded: true, missed: [], report: { mode: 'on', nodes } };
  expect(rerunsView(snapshotOf(facts), { filter: 'paused', window }).nodes.rows).toMatchObject([
    { id: 'web2' },
  ]);
});

/** The output of web1, one of two nodes, in the list of all or alone. */
const outputOf = (text: string, choice: { readonly node?: string }) => {
  const nodes = ['web1', 'web2'].map((node) => ({ node, status: 'changed' }));
  const run: ArchivedRun = { ...entry, steps: [{ name: 'dump', work: 'command', nodes }] };
  const archive = { run, output: () => ({ outputs: [{ step: 'dump', attempt: 1, text, omittedBytes: 0 }] }) };
  const streams = { cached: () => undefined, request: () => expect.unreachable() };
  const topic = { kind: 'output', ...address, step: 'dump', ...choice } as const;
  return outputView(snapshotOf(new FakeFacts()), topic, streams, archive).groups[0];
};

test('a long line is shown whole', () => {
  const text = `${'.'.repeat(5000)}needle`;
  expect(outputOf(text, {})).toMatchObject({ lines: [{ text }], isTruncated: false });
});

test('a line that is too long for the list of all nodes is marked as cut, and whole for its node', () => {
  const text = `needle${'.'.repeat(500_000)}`;
  const listed = outputOf(text, {});
  expect([listed?.isTruncated, listed?.lines[0]?.text.length]).toEqual([true, 100_000]);
  expect(outputOf(text, { node: 'web1' })).toMatchObject({ lines: [{ text }], isTruncated: false });
});

test('long lines displace earlier ones, so that memory stays limited', () => {
  const lines = appendLines(
    [],
    Array.from({ length: 10 }, () => '.'.repeat(4000)),
    10,
  );
  expect(lines.map(({ id }) => id)).toEqual([8, 9]);
});
