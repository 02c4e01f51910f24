import { expect, test } from 'vitest';
import type { History } from '../../history/index.ts';
import { run } from '../index.ts';
import { suitableSeeds } from '../mutations/seeds.ts';
import { drawReadersPlan } from './plan.ts';

const dimensions = [
  ['endless', 'long', 'kept', 'lapsing'],
  ['plain', 'secret', 'sealed'],
  ['fast reader', 'slow consumer', 'narrow link'],
  ['first cluster', 'restored cluster'],
];

const pairsOf = (choices: readonly (readonly string[])[]): string[] =>
  choices.flatMap((some, at) =>
    some.flatMap((one) =>
      choices
        .slice(at + 1)
        .flat()
        .map((other) => `${one} with ${other}`),
    ),
  );

/** The pairs among the circumstances in which subscribers got the registry's values. */
const deliveredPairs = (history: History, lostMs: number): string[] =>
  history.flatMap((record) => {
    if (record.kind !== 'subscription' || !record.patterns.some((one) => one.includes('services'))) return [];
    const { events, callMs, linkMs = 0 } = record;
    const takesMs = (events.find(({ kind }) => kind === 'caught_up')?.atMs ?? Infinity) - callMs;
    const speed = takesMs < 1000 ? 'fast reader' : linkMs > 0 ? 'narrow link' : 'slow consumer';
    let isRestored = callMs > lostMs;
    return events.flatMap((event) => {
      isRestored ||= event.kind === 'reset' && event.atMs > lostMs;
      if (event.kind !== 'future' || event.seen.state !== 'resolved') return [];
      const traits = event.seen.value?.split(' ', 2) ?? [];
      return pairsOf(
        [...traits, speed, isRestored ? 'restored cluster' : 'first cluster'].map((one) => [one]),
      );
    });
  });

test('one run has every pair of TTL, protection, reader speed and restore, and claims that outlive its snapshot', async () => {
  const [seed = 0] = suitableSeeds({ readers: true }, ['restore', 'hasCalm'], 1);
  const { failure, history } = await run(drawReadersPlan(seed));
  expect(failure).toBeUndefined();
  const { saveMs = 0, lostMs = 0 } = history.find((record) => record.kind === 'restore') ?? {};
  const delivered = new Set(deliveredPairs(history, lostMs));
  expect(pairsOf(dimensions).filter((pair) => !delivered.has(pair))).toEqual([]);

  const turns = history.filter((record) => record.kind === 'claim' || record.kind === 'release');
  const atSnapshot = new Map(turns.filter(({ callMs }) => callMs < saveMs).map((turn) => [turn.key, turn]));
  const lasting = [...atSnapshot.values()].filter(
    (turn) => turn.kind === 'claim' && (turn.ttlMs ?? Infinity) > lostMs - saveMs,
  );
  expect(lasting).not.toEqual([]);
}, 120_000);
