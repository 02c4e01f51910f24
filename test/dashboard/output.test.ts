import { describe, expect, test, vi } from 'vitest';
import { FuturestoreError } from '../../src/client/index.ts';
import { offersFor } from '../../src/dashboard/server/actions/offers.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import { FollowedOutput } from '../../src/dashboard/server/facts/followed-output.ts';
import { nodeView } from '../../src/dashboard/server/views/nodes.ts';
import { outputView } from '../../src/dashboard/server/views/output.ts';
import { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { planRunView } from '../../src/dashboard/server/views/plans.ts';
import type { OutputClient } from '../../src/orchestration/outputs/index.ts';
import {
  outputIsGone,
  withdrawnResult,
  type OrderResult,
  type Work,
} from '../../src/orchestration/plans/model/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { planRunKey } from '../../src/protocol/keys/index.ts';
import {
  writeNodeRecord,
  writeOrder,
  writeOrderResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import { printedStream } from '../support/printed-stream.ts';
import { FakeFacts, future, nowMs } from './support/fake-facts.ts';
import { appendLines } from '../../src/dashboard/server/facts/printed-lines.ts';
import { markedParts, searchPattern } from '../../src/dashboard/page/state/log-search.ts';

const run = '20261220-0731-k3f9x2';
const uptime: Work = { kind: 'command', command: 'uptime' };

/** A run of one step, with the results of some of its nodes. The others are still running. */
const siteOf = (
  work: Work,
  results: Readonly<Record<string, OrderResult | undefined>>,
  { withdrawnOrders = 0 } = {},
) => {
  const facts = new FakeFacts();
  const plan = planOfWork('command', work, Object.keys(results), {});
  const put = (key: string, value: Uint8Array): void =>
    facts.addPlanPart(future(key, 'ann', { state: 'resolved', value }));
  put(planRunKey('command', run), writePlanRun({ plan, noop: false, skip: [] }));
  const order = { work, noop: false, beginByMs: nowMs + 1, timeoutMs: 1000, purpose: 'command' };
  for (const [node, result] of Object.entries(results)) {
    const keyOf = (number: number): string => `nodes/${node}/orders/${run}/command.${number}`;
    for (let number = 1; number <= withdrawnOrders; number += 1) {
      put(keyOf(number), writeOrder(order));
      put(`${keyOf(number)}/result`, writeOrderResult(withdrawnResult));
    }
    const key = keyOf(withdrawnOrders + 1);
    put(key, writeOrder(order));
    if (result === undefined) facts.addPlanPart(future(`${key}/result`, node));
    else put(`${key}/result`, writeOrderResult(result));
  }
  const offers = offersFor(noRights, ['--profile', '/etc/admin.yaml']);
  return new LazySnapshot(facts, () => offers);
};

const said = (text: string, more: Partial<OrderResult> = {}): OrderResult => ({
  outcome: 'changed',
  runs: [],
  exitCode: 0,
  output: { text, bytes: Buffer.byteLength(text) },
  ...more,
});

/** A node that has printed `texts`, one part for each, and prints nothing more. */
class PrintingNode implements OutputClient {
  readonly asked = new Set<string>();
  readonly #texts: readonly string[];
  readonly #isLast: boolean;

  constructor(texts: readonly string[], isLast: boolean) {
    this.#texts = texts;
    this.#isLast = isLast;
  }

  openStream: NonNullable<OutputClient['openStream']> = async (request) => {
    this.asked.add(request.order);
    return printedStream(
      request,
      this.#texts,
      this.#isLast ? '' : undefined,
      () => void this.asked.delete(request.order),
    );
  };
}

const lookAt = (client: OutputClient, goesOn = true) => {
  const end = new AbortController();
  const output = new FollowedOutput({
    client,
    isRunning: () => goesOn,
    changed: () => undefined,
    signal: end.signal,
  });
  return { output, leave: () => end.abort() };
};
const nobody: OutputClient = {
  openStream: () => Promise.reject(new Error('no node should be asked')),
};
const topic = { kind: 'output', plan: 'command', run, step: 'command' } as const;

describe('What nodes have printed', () => {
  test('has no exit code beside it if something else than the program has failed', () => {
    const snapshot = siteOf(uptime, { web1: said('active\n', { outcome: 'failed', exitCode: 0 }) });
    expect(outputView(snapshot, topic, lookAt(nobody).output).groups).toMatchObject([{ status: 'failed' }]);
  });

  test('is shown once if it is the same, with those in trouble first', () => {
    const snapshot = siteOf(uptime, {
      web1: said('active\n'),
      web2: said('active\n'),
      web3: said('failed\n<b>\u001b[31mno\u202e space\n', { outcome: 'failed', exitCode: 3 }),
      web4: said(''),
    });
    const { groups, others } = outputView(snapshot, topic, lookAt(nobody).output);
    expect(others).toBe(0);
    expect(groups).toMatchObject([
      { nodes: { first: ['web3'] }, tone: 'bad', status: 'failed with exit code 3' },
      { nodes: { total: 2, first: ['web1', 'web2'] }, status: 'changed', lines: [{ text: 'active' }] },
      { nodes: { first: ['web4'] }, lines: [], none: 'No output.' },
    ]);
    expect(groups[0]?.lines.map(({ text }) => text)).toEqual(['failed', '<b>no\ufffd space']);
  });

  test('is asked of the node if the store has only the end of it', async () => {
    const snapshot = siteOf(uptime, {
      web1: said('end\n', { output: { text: 'end\n', bytes: 10 } }),
      web2: said(''),
    });
    const [cut] = outputView(snapshot, topic, lookAt(nobody).output).groups;
    expect(cut).toMatchObject({ lines: [{ text: 'end' }], isTruncated: true });
    const { output } = lookAt(new PrintingNode(['begin\nend\n'], true));
    const shown = () => outputView(snapshot, { ...topic, node: 'web1' }, output).groups[0];
    await expect.poll(() => shown()?.lines.map(({ text }) => text)).toEqual(['begin', 'end']);
    expect(shown()?.isTruncated).toBe(false);
  });

  const endOf = (text: string, sum?: string): OrderResult =>
    said('', { output: { text: 'end\n', bytes: text.length, ...(sum !== undefined && { sum }) } });

  test('is grouped by its checksum, and with a warning if an older relay gives none', () => {
    const [pass, fail, old] = [endOf('PASS\nend\n', 'a'), endOf('FAIL\nend\n', 'b'), endOf('????\nend\n')];
    const snapshot = siteOf(uptime, { web1: pass, web2: fail, web3: pass, web4: old, web5: old });
    const { groups } = outputView(snapshot, topic, lookAt(nobody).output);
    expect(groups.map(({ nodes, note }) => [nodes.first, note])).toEqual([
      [['web1', 'web3'], undefined],
      [['web2'], undefined],
      [['web4', 'web5'], expect.stringContaining('may differ')],
    ]);
  });

  test('is not grouped if it differs only in what the page omits', async () => {
    const wide = siteOf(uptime, {
      web1: said(`${'.'.repeat(1000)}PASS`),
      web2: said(`${'.'.repeat(1000)}FAIL`),
    });
    expect(outputView(wide, topic, lookAt(nobody).output).groups).toHaveLength(2);

    const done = { outcome: 'changed', runs: [] } as const;
    const long = siteOf({ kind: 'agent', tags: [] }, { web1: done, web2: done, web3: done });
    const { output } = lookAt({
      openStream: async (request) =>
        printedStream(
          request,
          [(request.order.includes('web2') ? 'FAIL' : 'PASS') + '\nsame'.repeat(200)],
          '',
        ),
    });
    await expect
      .poll(() => outputView(long, topic, output).groups.map(({ nodes }) => nodes.first))
      .toEqual([['web1', 'web3'], ['web2']]);
  });

  test.each([
    [false, { id: 202, text: 'more' }],
    [true, { id: 0, text: 'WARNING' }],
  ])('is read from one node of a group, and only then numbered (searched: %s)', async (isSearched, first) => {
    const text = `WARNING\n${'more\n'.repeat(300)}end\n`;
    const snapshot = siteOf(uptime, { web1: endOf(text, 'a'), web2: endOf(text, 'a') });
    const { output } = lookAt(new PrintingNode([text], true));
    const shown = () => outputView(snapshot, { ...topic, isSearched }, output).groups;
    expect(shown()).toMatchObject([{ lines: [{ text: 'end' }], isNumbered: false }]);
    await expect
      .poll(shown)
      .toMatchObject([{ nodes: { total: 2 }, isNumbered: true, isTruncated: !isSearched }]);
    expect(shown()[0]?.lines[0]).toEqual(first);
    expect(output.cached(`nodes/web2/orders/${run}/command.1`)).toBeUndefined();
  });

  test('is the stored end if the node has lost that', async () => {
    const snapshot = siteOf(uptime, { web1: said('end\n', { output: { text: 'end\n', bytes: 10 } }) });
    const { output } = lookAt(new PrintingNode(['begin\n'], true));
    const shown = () => outputView(snapshot, { ...topic, node: 'web1' }, output).groups[0];
    await expect.poll(() => shown()?.lines.map(({ text }) => text)).toEqual(['end']);
  });
});

test('What Puppet has said is asked of the node, and a node that keeps it no longer is named', async () => {
  const snapshot = siteOf({ kind: 'agent', tags: [] }, { web1: { outcome: 'changed', runs: ['r1'] } });
  const { output } = lookAt(new PrintingNode(['Notice: Applied catalog\n'], true));
  const linesOf = (of: typeof output) =>
    outputView(snapshot, topic, of).groups[0]?.lines.map(({ text }) => text);
  await expect.poll(() => linesOf(output)).toEqual(['Notice: Applied catalog']);
  const forgetful: OutputClient = { openStream: async (request) => printedStream(request, [], outputIsGone) };
  const late = lookAt(forgetful, false).output;
  await expect
    .poll(() => outputView(snapshot, topic, late).groups[0]?.none, { timeout: 5000 })
    .toBe('The node no longer has this output.');
});

describe('What a node prints now', () => {
  test('is streamed while a page shows it, and no longer afterwards', async () => {
    const snapshot = siteOf(uptime, { web1: undefined, web2: said('done\n') });
    const node = new PrintingNode(['one\ntw', 'o\n'], false);
    const { output, leave } = lookAt(node);
    const shown = () => outputView(snapshot, topic, output).groups;
    await expect.poll(() => shown()[0]?.lines.map(({ text }) => text)).toEqual(['one', 'two']);
    expect(shown()).toMatchObject([{ id: 'web1', status: 'working' }, { id: 'web2' }]);
    expect([...node.asked]).toEqual([expect.stringMatching(/^nodes\/web1\/orders\//)]);
    leave();
    await expect.poll(() => node.asked.size).toBe(0);
  });

  test('is marked as truncated if reading starts after its beginning', () => {
    const { output, leave } = lookAt(new PrintingNode([], false));
    expect(output.request('nodes/web1/orders/r/command.1', 100, 10).isTruncated).toBe(true);
    leave();
  });

  test('of a hundred nodes is asked of twenty', () => {
    const names = Array.from({ length: 100 }, (_, at) => `web${at}`);
    const snapshot = siteOf(uptime, Object.fromEntries(names.map((name) => [name, undefined])));
    const node = new PrintingNode([], false);
    const { output, leave } = lookAt(node);
    for (let looks = 0; looks < 3; looks += 1)
      expect(outputView(snapshot, topic, output)).toMatchObject({ groups: { length: 20 }, others: 80 });
    expect(node.asked.size).toBe(20);
    leave();
  });

  test('is replaced by advice if a relay that is too old stays silent', async () => {
    const value = writeNodeRecord({ version: '0.2.0', takes: [], variables: {}, start: '1' });
    const client: OutputClient = {
      get: (key) => Promise.resolve(future(key, 'web1', { state: 'resolved', value })),
      openStream: () => Promise.reject(new FuturestoreError('TIMED_OUT', 'no answer')),
    };
    const { signal } = new AbortController();
    const followed = new FollowedOutput({ client, isRunning: () => false, changed: () => undefined, signal });
    const order = `nodes/web1/orders/${run}/command.1`;
    followed.request(order, 0, 10);
    await expect.poll(() => followed.cached(order)?.problem).toContain('web1 runs a release before 0.5');
  });

  test('is replaced by a notice for viewers without permission', async () => {
    const snapshot = siteOf(uptime, { web1: undefined });
    const { output } = lookAt({
      openStream: () => Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'no')),
    });
    await expect
      .poll(() => outputView(snapshot, topic, output).groups[0]?.none)
      .toContain('You lack permission');
  });
});

test('The pages of a run and of a node show at once what a command prints, and on request what Puppet says', () => {
  const window = { from: 0, count: 50 };
  for (const [work, output] of [
    [uptime, 'open'],
    [{ kind: 'agent', tags: [] }, 'closed'],
    [{ kind: 'restart' }, undefined],
  ] as const) {
    const snapshot = siteOf(work, { web1: undefined });
    expect(planRunView(snapshot, { plan: 'command', run, window }).steps[0]?.output).toBe(output);
    const [order] = nodeView(snapshot, { node: 'web1' }).orders;
    expect(order).toMatchObject({ run, step: 'command', status: 'working' });
    expect(order?.output).toBe(output);
  }
});

test('Output is streamed from the order that follows a withdrawn one', () => {
  const snapshot = siteOf(uptime, { web1: undefined }, { withdrawnOrders: 1 });
  const request = vi.fn(() => ({ lines: [], isTruncated: false, isFinished: false }));
  outputView(snapshot, topic, { cached: () => undefined, request });
  expect(request.mock.calls).toEqual([[`nodes/web1/orders/${run}/command.2`, 0, 5000]]);
});

test('Lines keep their numbers and colours, also across pieces, and no other control sequence', () => {
  const first = appendLines([], ['dropped', '50%\r\u001b[1;32mok\u001b[0m \u001b[2J\u001b[31mno'], 2);
  expect(appendLines(first, ['still\u001b[38;5;1m plain\u001b[m', 'Warning: old'], 3)).toEqual([
    {
      id: 1,
      text: 'ok no',
      parts: [
        { text: 'ok', style: 'green bold' },
        { text: ' ', style: '' },
        { text: 'no', style: 'red' },
      ],
    },
    {
      id: 2,
      text: 'still plain',
      parts: [
        { text: 'still', style: 'red' },
        { text: ' plain', style: '' },
      ],
    },
    { id: 3, text: 'Warning: old', parts: [{ text: 'Warning: old', style: 'yellow' }] },
  ]);
});

test('A search marks its text in any case, across colours, and is no pattern', () => {
  const [line = expect.unreachable()] = appendLines([], ['a[1]\u001b[31m.B a[1]xb'], 1);
  expect(markedParts(line, searchPattern('[1].b'))).toEqual([
    { text: 'a', style: '', isMatch: false },
    { text: '[1]', style: '', isMatch: true },
    { text: '.B', style: 'red', isMatch: true },
    { text: ' a[1]xb', style: 'red', isMatch: false },
  ]);
});
