/** `futurestore/orchestration`, on a cluster in memory. */
import { readFileSync } from 'node:fs';
import { beforeEach, describe, expect, test } from 'vitest';
import { FuturestoreError, type Client, type SubscriptionEvent } from '../../src/client/index.ts';
import * as library from '../../src/orchestration/index.ts';
import { InvalidPlanError, Orchestration, planTexts } from '../../src/orchestration/index.ts';
import type { Notice, Preview, RunStatus } from '../../src/orchestration/index.ts';
import { refusalCodes } from '../../src/orchestration/operations/errors.ts';
import { nodeRecordKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { writeNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import { nodeRecordOf, FakeCluster } from '../cli/runs/support.ts';
import { nowMs } from '../cli/support/command.ts';

const plans = planTexts({
  release: `
parameters:
  version: { type: String }
steps:
  - { name: database, apply: profile::database, targets: db1 }
  - { name: web, apply: profile::shop, parameters: { version: $version }, targets: 'web*' }
`,
  gated: `
steps:
  - { name: gate, approve: Ready? }
  - { name: web, apply: profile::shop, targets: web1 }
`,
  broken: 'steps: [{ name: one, aply: profile::shop, targets: web1 }]',
  scripted: 'steps: [{ name: one, script: /etc/hostname, targets: web1 }]',
});
const release = { parameters: { version: '2.4' } };

let cluster: FakeCluster;
let failing: ReadonlySet<string>;
let ordered: string[];
let subscriptions: number;
let orchestration: Orchestration;

/** Unlike the cluster's own, it also reports later changes. */
async function* subscribe(
  patterns: readonly string[],
  { signal }: { signal: AbortSignal },
): AsyncGenerator<SubscriptionEvent> {
  const seen = new Set<unknown>();
  subscriptions += 1;
  try {
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      for (const future of patterns.flatMap((pattern) => cluster.matching(pattern))) {
        if (seen.has(future)) continue;
        seen.add(future);
        yield { kind: 'future', key: future.key, revision: future.revision, future };
      }
      if (isFirst) yield { kind: 'caught_up' } as SubscriptionEvent;
      await new Promise(setImmediate);
    }
    throw new FuturestoreError('CANCELLED', 'the subscription was cancelled');
  } finally {
    subscriptions -= 1;
  }
}

const openStream = (): Promise<never> =>
  Promise.reject(new FuturestoreError('TIMED_OUT', 'the node is offline'));

const connect = (onNotice: (notice: Notice) => void = () => undefined): Orchestration => {
  const state = { kind: 'connected', server: { serverName: 'one', principal: 'operators:admin' } };
  return new Orchestration({ ...cluster.client, state, subscribe, openStream } as unknown as Client, {
    plans,
    onNotice,
  });
};

beforeEach(() => {
  failing = new Set();
  ordered = [];
  subscriptions = 0;
  cluster = new FakeCluster({ db1: nodeRecordOf(), web1: nodeRecordOf(), web2: nodeRecordOf() }, (node) => {
    ordered.push(node);
    return failing.has(node)
      ? { outcome: 'failed', cause: 'it broke', runs: [] }
      : { outcome: 'changed', runs: [] };
  });
  orchestration = connect();
});

const line = ({ outcome, steps }: RunStatus): string =>
  [outcome ?? 'running', ...steps.map(({ name, status }) => `${name}=${status}`)].join(' ');

test('checks a plan without starting it', async () => {
  const { sound, steps } = await orchestration.check('release', release);
  expect(sound).toBe(true);
  expect(steps.map(({ targets }) => targets)).toEqual([['db1'], ['web1', 'web2']]);
  expect(steps[1]?.work).toContain('2.4');
  expect(await orchestration.list()).toEqual([]);
});

test('starts a plan with its options, and finds the run by address, id and plan', async () => {
  const run = await orchestration.start('release', {
    ...release,
    skip: ['database'],
    noop: true,
    windowMs: 60_000,
  });
  expect(ordered).toEqual(['web1', 'web2']);
  const stored = cluster.futures.get(planRunKey(run.plan, run.run))?.value ?? new Uint8Array();
  expect(Buffer.from(stored).toString()).toContain(String(nowMs + 60_000));
  for (const reference of [run, run.run, 'release'])
    expect(await orchestration.status(reference)).toMatchObject({ ...run, outcome: 'ok', noop: true });
  expect(await orchestration.list('release')).toMatchObject([{ ...run, outcome: 'ok', by: 'admin' }]);
});

describe('follow', () => {
  test('yields each status once, and ends with the outcome', async () => {
    const run = await orchestration.start('gated');
    const seen: string[] = [];
    for await (const status of orchestration.follow(run)) {
      seen.push(line(status));
      if (status.steps[0]?.asks === 'Ready?') expect(await orchestration.approve(run)).toBe('gate');
    }
    expect(seen).toEqual(['running gate=waiting web=waiting', 'ok gate=unchanged web=changed']);
    expect(subscriptions).toBe(0);
  });

  test('ends its subscriptions, but not the run, when the reader stops or aborts', async () => {
    const run = await orchestration.start('gated');
    for await (const status of orchestration.follow(run)) if (status.outcome === undefined) break;
    expect(subscriptions).toBe(0);
    const stop = new AbortController();
    const statuses = orchestration.follow(run, { signal: stop.signal });
    await statuses.next();
    const next = statuses.next();
    stop.abort();
    await expect(next).rejects.toMatchObject({ code: 'CANCELLED' });
    expect(subscriptions).toBe(0);
    expect((await orchestration.status(run)).outcome).toBeUndefined();
  });

  test('fails for a run that is not there', async () => {
    const statuses = orchestration.follow({ plan: 'release', run: 'gone' });
    await expect(statuses.next()).rejects.toMatchObject({ reason: 'not_found', code: 'NOT_FOUND' });
  });
});

test('refuses a step and cancels a run, each once', async () => {
  const refused = await orchestration.start('gated');
  await orchestration.refuse(refused, { reason: 'not today' });
  expect(await orchestration.status(refused)).toMatchObject({ outcome: 'failed' });
  await expect(orchestration.approve(refused)).rejects.toMatchObject({ reason: 'no_question' });

  const run = await orchestration.start('gated');
  await expect(orchestration.resume(run)).rejects.toMatchObject({ reason: 'still_running' });
  expect(await orchestration.cancel(run, { reason: 'too late' })).toEqual({ ...run, cancelled: true });
  expect(await orchestration.cancel(run)).toEqual({ ...run, cancelled: false });
  expect(await orchestration.status(run)).toMatchObject({ cause: 'cancelled by admin: too late' });
  expect(ordered).toEqual([]);
});

test('resumes only what failed, after showing it', async () => {
  failing = new Set(['web2']);
  const run = await orchestration.start('release', release);
  failing = new Set();
  ordered = [];
  let shown: Preview = [];
  const decline = (preview: Preview): never => {
    shown = preview;
    throw new Error('no');
  };
  await expect(orchestration.resume(run, { confirm: decline })).rejects.toThrow('no');
  expect(shown).toMatchObject([{ name: 'web', targets: ['web2'], author: 'admin' }]);
  expect(ordered).toEqual([]);
  const resumed = await orchestration.resume(run);
  expect(ordered).toEqual(['web2']);
  await expect(orchestration.resume(resumed)).rejects.toMatchObject({ reason: 'nothing_to_resume' });
});

test('selects nodes, and lets them repeat their last step while they accept it', async () => {
  expect(await orchestration.selectNodes('web* and not web1')).toEqual(['web2']);
  await expect(orchestration.rerun('db1')).rejects.toMatchObject({ reason: 'not_found' });
  await orchestration.start('release', release);
  ordered = [];
  cluster.resolve(nodeRecordKey('web1'), writeNodeRecord(nodeRecordOf({ takes: ['agent'] })));
  await expect(orchestration.rerun('web*')).rejects.toMatchObject({ reason: 'unfit_nodes' });
  expect(await orchestration.rerun(['db1', 'web2'])).toMatchObject({ plan: 'rerun' });
  expect(ordered.toSorted()).toEqual(['db1', 'web2']);
});

test('names the nodes whose output is missing', async () => {
  const run = await orchestration.start('release', release);
  expect(await orchestration.output(run, { nodes: 'web*' })).toMatchObject({
    outputs: [],
    offlineNodes: ['web1', 'web2'],
  });
});

test('returns the results of tasks', async () => {
  cluster = new FakeCluster({ web1: nodeRecordOf() }, () => ({
    outcome: 'changed',
    runs: [],
    data: { up: true },
  }));
  const run = await connect().start('gated', { from: 'web' });
  expect(await connect().taskResults(run)).toEqual([{ step: 'web', node: 'web1', value: { up: true } }]);
});

describe('schedules', () => {
  const nightly = {
    name: 'nightly',
    plan: 'release',
    ...release,
    zone: 'UTC',
    begins: { kind: 'again', calendar: '0 3 * * *' },
  } as const;

  test('are added, paused, run and removed', async () => {
    const { nextMs = 0 } = await orchestration.addSchedule(nightly);
    expect(new Date(nextMs).toISOString()).toContain('T03:00:00');
    await expect(orchestration.addSchedule(nightly)).rejects.toMatchObject({ reason: 'name_taken' });
    await orchestration.pauseSchedule('nightly');
    expect(await orchestration.listSchedules()).toMatchObject([{ name: 'nightly', isPaused: true }]);
    await orchestration.resumeSchedule('nightly');
    expect(await orchestration.listSchedules()).toMatchObject([{ isPaused: false }]);
    await orchestration.runSchedule('nightly');
    expect(ordered).toEqual(['db1', 'web1', 'web2']);
    await orchestration.removeSchedule('nightly');
    expect(await orchestration.listSchedules()).toEqual([]);
  });

  test.each([
    [{ name: 'a/b' }, 'is not a valid schedule name'],
    [{ zone: 'Mars/Olympus' }, 'not a time zone'],
    [{ windowMs: 0.5 }, 'windowMs is 0.5'],
    [{ begins: { kind: 'again', calendar: 'often' } }, 'the calendar "often" is invalid'],
    [{ begins: { kind: 'once', atMs: nowMs } }, 'is in the past'],
    [{ begins: { kind: 'once', atMs: Number.NaN } }, 'atMs is NaN'],
  ] as const)('%j is refused', async (wrong, message) => {
    await expect(orchestration.addSchedule({ ...nightly, ...wrong })).rejects.toThrow(message);
    expect(cluster.matching('schedules/**')).toEqual([]);
  });
});

test('a mistake in a plan is an error with a line for each problem', async () => {
  const error: unknown = await orchestration.start('broken').catch((caught: unknown) => caught);
  expect(error).toBeInstanceOf(InvalidPlanError);
  expect(error).toBeInstanceOf(FuturestoreError);
  expect(error).toMatchObject({
    code: 'INVALID_ARGUMENT',
    problems: [expect.stringMatching(/^broken\.yaml:1: .*aply/), expect.stringContaining('has no action')],
  });
});

test.each<[string, () => Promise<unknown>]>([
  ['there is no plan toString', () => orchestration.start('toString')],
  ['the plan source has no files', () => orchestration.start('scripted')],
  ['the plan source has no files', () => orchestration.selectNodes('@/etc/hostname')],
  ['the plan has no step nothing', () => orchestration.start('gated', { from: 'nothing' })],
  ['windowMs is -1', () => orchestration.start('gated', { windowMs: -1 })],
  ['* is not a valid turn name', () => orchestration.releaseTurn('*', 'web1', { reason: 'all' })],
  ['the reason is empty', () => orchestration.releaseTurn('galera', 'web1', { reason: '' })],
  [
    'web1 is not holding or waiting for turn galera',
    () => orchestration.releaseTurn('galera', 'web1', { reason: 'why' }),
  ],
])('bad input writes nothing: %s', async (message, call) => {
  await expect(call()).rejects.toThrow(message);
  expect(cluster.futures.size).toBe(3);
});

test('the reference page has every export, method and reason', () => {
  const page = readFileSync('docs/reference/orchestration.md', 'utf8');
  const methods = Object.getOwnPropertyNames(Orchestration.prototype).filter(
    (name) => name !== 'constructor',
  );
  const described = [...page.slice(page.indexOf('## Methods')).matchAll(/`(\w+)\(/g)].map(([, name]) => name);
  expect(new Set(described)).toEqual(new Set(methods));
  expect(Object.keys(library).filter((name) => !page.includes(name))).toEqual([]);
  const rows = [...page.matchAll(/^\| `([a-z_]+)` \| `([A-Z_]+)` \|/gm)].map(([, reason, code]) => [
    reason,
    code,
  ]);
  expect(Object.fromEntries(rows)).toEqual(refusalCodes);
});
