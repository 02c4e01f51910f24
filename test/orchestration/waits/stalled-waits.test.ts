/** Waits for keys that nobody is left to announce. */
import { describe, expect, test } from 'vitest';
import { WaitGraph, type WillNeverBeDeclared } from '../../../src/orchestration/waits/index.ts';
import { type Wait } from '../../../src/protocol/waiting/index.ts';
import { allOf, pendingOf, recordKey, waiting } from './support/facts.ts';

/** What is stuck if node b has nothing left to do. */
const stalledOf = (
  waits: readonly Wait[],
  isLost: WillNeverBeDeclared = (key) => key.startsWith('nodes/b/'),
): readonly string[] => {
  const graph = new WaitGraph();
  graph.setRecord(waiting('a', 3, waits));
  for (const key of ['nodes/b/typo', 'nodes/b/other', 'nodes/c/later']) graph.setFuture(key, 2, undefined);
  graph.setFuture('nodes/b/there', 2, pendingOf('b'));
  graph.setFuture('nodes/b/refused', 2, { state: 'rejected', generation: 1, producer: 'puppet:b' });
  const found: string[] = [];
  for (const stalled of graph.stalledWaits(isLost)) {
    expect(stalled).toMatchObject({ record: recordKey('a'), revision: 3 });
    found.push(`${stalled.wait} ${stalled.key}`);
  }
  return found;
};

const anyOf = (atLeast: number | undefined, ...sets: readonly (readonly string[])[]): Wait => ({
  kind: 'sets',
  sets,
  ...(atLeast !== undefined && { atLeast }),
});

describe('a wait is stalled', () => {
  test('if it needs a key that nobody will announce', () => {
    expect(stalledOf([allOf('nodes/b/there'), allOf('nodes/b/there', 'nodes/b/typo')])).toEqual([
      '1 nodes/b/typo',
    ]);
  });

  test('if too few of its sets are left', () => {
    expect(stalledOf([anyOf(2, ['nodes/b/typo'], ['nodes/b/there'], ['nodes/b/other'])])).toEqual([
      '0 nodes/b/typo',
      '0 nodes/b/other',
    ]);
  });

  test('only for those for whom the key is lost', () => {
    expect(stalledOf([allOf('nodes/b/typo')], (_, record) => record !== recordKey('a'))).toEqual([]);
  });
});

describe('a wait is not stalled', () => {
  test('if the key may still be announced, or its state is unknown', () => {
    expect(stalledOf([allOf('nodes/c/later'), allOf('nodes/b/unknown')])).toEqual([]);
  });

  test('if another set can be met, or has a rejected key, which ends the wait', () => {
    expect(stalledOf([anyOf(undefined, ['nodes/b/typo'], ['nodes/b/there'])])).toEqual([]);
    expect(stalledOf([anyOf(1, ['nodes/b/typo'], ['nodes/b/there'])])).toEqual([]);
    expect(stalledOf([anyOf(undefined, ['nodes/b/typo'], ['nodes/b/refused'])])).toEqual([]);
  });
});
