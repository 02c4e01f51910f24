import { describe, expect, test } from 'vitest';
import {
  readNodeRecord,
  readOrder,
  readOrderResult,
  readSignedWork,
  writeNodeRecord,
  writeOrder,
  writeOrderResult,
} from '../../../src/orchestration/plans/records/index.ts';
import type { Order, Work } from '../../../src/orchestration/plans/model/index.ts';

const shop: Work = {
  kind: 'apply',
  sections: [{ kind: 'class', name: 'profile::shop', parameters: { version: '2.4' } }],
};

const orderFor = (work: Work): Order => ({
  work,
  noop: false,
  beginByMs: 1_797_728_332_000,
  timeoutMs: 60_000,
  purpose: 'release, step web',
});

const signed = { text: '{}', key: 'ops', signature: 'c2lnbmF0dXJl' };

describe('an order', () => {
  test.each<Work>([
    shop,
    {
      kind: 'apply',
      sections: [
        {
          kind: 'class',
          name: '::a::b2',
          parameters: { x: null, y: [1.5, { __proto__x: 'é\u0000\n' }], z: true },
        },
        { kind: 'catalog', signed },
      ],
    },
    { kind: 'agent', tags: [] },
    { kind: 'agent', tags: ['profile::shop', 'a-b'], environment: 'production' },
    { kind: 'restart' },
    { kind: 'restart', service: 'getty@tty1.service' },
    { kind: 'reboot', backWithinMs: 600_000 },
    { kind: 'reboot', message: 'a new kernel', backWithinMs: 1, ifRequired: true },
    { kind: 'update', signed },
  ])('is read as it was written: $kind', (work) => {
    expect(readOrder(writeOrder(orderFor(work)))).toEqual({ ok: true, value: orderFor(work) });
  });

  const refused = (change: object): string | undefined => {
    const read = readOrder(Buffer.from(JSON.stringify({ ...orderFor(shop), ...change })));
    return read.ok ? undefined : read.problem;
  };
  const refusedWork = (work: object): string | undefined => refused({ work });

  test('with an unknown field is refused, since that could be a restriction', () => {
    expect(refused({ nop: true })).toBe(
      'the order has an unknown field "nop"; valid fields are work, noop, beginByMs, timeoutMs, purpose, signedPlan',
    );
    expect(refusedWork({ kind: 'agent', tags: [], user: 'shop' })).toBe(
      'work has an unknown field "user"; valid fields are kind, tags, environment, onlyCompile',
    );
  });

  test('with a wrong field is refused, with the place', () => {
    expect(refused({ noop: 'no' })).toBe('noop must be true or false');
    expect(refused({ beginByMs: -1 })).toBe('beginByMs must be a whole number of at least 0');
    expect(refusedWork({ kind: 'dance' })).toBe(
      'work.kind must be one of apply, agent, restart, reboot, update, command, script, task, file',
    );
    expect(refusedWork({ kind: 'apply', sections: [] })).toBe('work.sections must not be empty');
    const text = JSON.stringify(orderFor(shop)).replace('"2.4"', '12345678901234567890');
    expect(readOrder(Buffer.from(text))).toEqual({
      ok: false,
      problem:
        'work.sections[0].parameters."version" is a number that would be rounded: write it as a string',
    });
  });

  test.each([
    { kind: 'restart', service: '--now' },
    { kind: 'restart', service: 'nginx; reboot' },
    { kind: 'agent', tags: ['--server=elsewhere'] },
    { kind: 'agent', tags: ['a,b'] },
    { kind: 'agent', tags: [], environment: '../production' },
    { kind: 'apply', sections: [{ kind: 'class', name: 'a: } exec { b', parameters: {} }] },
    { kind: 'apply', sections: [{ kind: 'class', name: 'a', parameters: { 'b => 1, c': 1 } }] },
    { kind: 'apply', sections: [{ kind: 'class', name: 'a\n', parameters: {} }] },
  ])('can bring no flag and no code by a name: %j', (work) => {
    expect(refusedWork(work)).toMatch(/must (be|have)/);
  });

  test('that no node would accept cannot be written', () => {
    expect(() => writeOrder(orderFor({ kind: 'restart', service: '-x' }))).toThrow(
      'The order is invalid: work.service must be a service name, such as nginx',
    );
  });
});

describe('a result', () => {
  test('is read as it was written', () => {
    const result = { outcome: 'failed', cause: 'Exec[a] failed', runs: ['a1'] } as const;
    expect(readOrderResult(writeOrderResult(result))).toEqual({ ok: true, value: result });
    expect(readOrderResult(writeOrderResult({ outcome: 'changed', runs: [] }))).toEqual({
      ok: true,
      value: { outcome: 'changed', runs: [] },
    });
  });

  test('may have fields of later versions, but no other outcome', () => {
    expect(readOrderResult(Buffer.from('{"outcome":"changed","runs":[],"mood":1}')).ok).toBe(true);
    expect(readOrderResult(Buffer.from('{"outcome":"fine","runs":[]}')).ok).toBe(false);
  });
});

test('a node record with kinds of later versions shows those that are known', () => {
  const nodeRecord = { version: '0.1.0', takes: ['apply'], variables: { role: 'web' }, start: 'a' } as const;
  expect(readNodeRecord(writeNodeRecord(nodeRecord))).toEqual({ ok: true, value: nodeRecord });
  expect(readNodeRecord(Buffer.from(JSON.stringify({ ...nodeRecord, takes: ['apply', 'dance'] })))).toEqual({
    ok: true,
    value: nodeRecord,
  });
});

test('signed work must name its nodes and its expiry', () => {
  const work = { kind: 'catalog', nodes: ['web1'], untilMs: 1, id: 'x1', content: '{}' };
  expect(readSignedWork(JSON.stringify(work))).toEqual({ ok: true, value: work });
  expect(readSignedWork(JSON.stringify({ ...work, nodes: [] }))).toEqual({
    ok: false,
    problem: 'nodes must not be empty',
  });
  expect(readSignedWork(JSON.stringify({ ...work, untilMs: undefined })).ok).toBe(false);
});
