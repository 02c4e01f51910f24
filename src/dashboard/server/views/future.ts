/** The view of one future: its value if it may be shown, its waiters, and the Puppet runs that used it. */
import type { Future } from '../../../client/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import type { FutureUse, NameSample, ShownValue, StatusTone, ViewOf, RowRange } from '../../models/index.ts';
import { catalogUsesOf } from './rerun-inputs.ts';
import { namesShown } from './rows.ts';
import type { Snapshot } from './snapshot.ts';
import { waitersOfKey } from './turn-waits.ts';
import { withKeyAsPronoun, waiterRows } from './waits.ts';

/** Enough to recognise a value. */
const textLengthMax = 10_000;

export const stateTones: Readonly<Record<Future['state'], StatusTone>> = {
  pending: 'waiting',
  resolved: 'good',
  rejected: 'bad',
  expired: 'off',
};

/** 'hidden': the policies don't let the viewer see it. */
export type KnownFuture = Future | 'absent' | 'hidden';

export const futureView = (
  snapshot: Snapshot,
  { key, window }: { readonly key: string; readonly window: RowRange },
  future: KnownFuture,
): ViewOf<'future'> => {
  // Undefined if no client is waiting for the key.
  const awaitedKey = snapshot.waits.byKey.get(key);
  const generation = future === 'absent' || future === 'hidden' ? 0 : future.generation;
  const common = {
    kind: 'future' as const,
    key,
    waiters: waiterRows(waitersOfKey(snapshot.waits, key), window),
    uses: usesOf(snapshot, {
      key,
      generation,
      changedAtMs: typeof future === 'string' ? 0 : future.changedAtMs,
    }),
    actions: [],
  };
  // A sentence that explains why the key has no value. The page already shows the key, so a pronoun replaces it.
  const explanation = withKeyAsPronoun(awaitedKey?.explanation ?? snapshot.waits.explainKey(key).text, key);
  if (future === 'hidden') return { ...common, state: 'hidden', tone: 'off', generation };
  if (future === 'absent') return { ...common, state: 'absent', tone: 'off', generation, story: explanation };
  const { state, producer, changedAtMs, expiresAtMs, deadlineAtMs, contentType } = future;
  return {
    ...common,
    state,
    tone: stateTones[state],
    generation,
    producer: principalDisplayName(producer),
    changedAtMs,
    ...(expiresAtMs !== undefined && { expiresAtMs }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
    ...(state === 'resolved' && { contentType, value: shownValue(future, textLengthMax) }),
    ...(state !== 'resolved' && { story: explanation }),
  };
};

const utf8 = new TextDecoder('utf-8', { fatal: true });

export const shownValue = (
  { sensitive, value = new Uint8Array() }: Future,
  lengthMax: number,
): ShownValue => {
  if (sensitive) return { kind: 'sensitive' };
  try {
    const text = utf8.decode(value);
    const isWhole = text.length <= lengthMax;
    return {
      kind: 'text',
      // The cut may have split a surrogate pair.
      text: isWhole ? text : text.slice(0, lengthMax).replace(/\p{Surrogate}/gu, ''),
      isWhole,
    };
  } catch {
    return { kind: 'bytes', size: value.length };
  }
};

const nameOrder = new Intl.Collator('en', { numeric: true });

type KeyVersion = Pick<Future, 'key' | 'generation' | 'changedAtMs'>;

/** The nodes whose last Puppet run used the key while it was applied, or while its catalog was compiled. Outdated ones come first. */
const usesOf = (
  { nodes, facts }: Pick<Snapshot, 'nodes' | 'facts'>,
  { key, generation, changedAtMs }: KeyVersion,
): readonly FutureUse[] => {
  const uses = new Map<string, FutureUse>();
  for (const use of usesByKey(nodes, (usedKey) => usedKey === key).get(key) ?? [])
    uses.set(use.node, { id: use.node, ...use, isOld: use.generation < generation });
  const { byName, byPattern } = catalogUsesOf(facts, key);
  for (const [node, { how, lacksFromMs }] of [...byName, ...byPattern]) {
    if (uses.has(node)) continue;
    const run = nodes.byName.get(node)?.runs.find(({ isRunning }) => !isRunning)?.id ?? '';
    uses.set(node, { id: node, node, run, how, isOld: changedAtMs >= lacksFromMs });
  }
  return [...uses.values()].sort(
    (one, other) => Number(other.isOld) - Number(one.isOld) || nameOrder.compare(one.node, other.node),
  );
};

/** Counts what `usesOf` lists. It does not copy the consumers of patterns, because every node can read every key of a page that way. */
export const useCountsOf = (
  facts: Snapshot['facts'],
  { key, generation, changedAtMs }: KeyVersion,
  applied: readonly Use[],
): { readonly users: NameSample; readonly outdated: number } => {
  const { byName, byPattern } = catalogUsesOf(facts, key);
  const isOldByNode = new Map(applied.map((use) => [use.node, use.generation < generation]));
  for (const [node, { lacksFromMs }] of byName)
    if (!isOldByNode.has(node)) isOldByNode.set(node, changedAtMs >= lacksFromMs);
  const first = [...isOldByNode.keys()].slice(0, namesShown);
  let total = isOldByNode.size;
  let outdated = [...isOldByNode.values()].filter(Boolean).length;
  byPattern.forEach(({ lacksFromMs }, node) => {
    if (isOldByNode.has(node)) return;
    total += 1;
    if (changedAtMs >= lacksFromMs) outdated += 1;
    if (first.length < namesShown) first.push(node);
  });
  return { users: { total, first }, outdated };
};

type Use = Required<Pick<FutureUse, 'node' | 'run' | 'generation'>>;

/** For each wanted key, the nodes whose last finished Puppet run used it. */
export const usesByKey = (
  { sorted: nodes }: Snapshot['nodes'],
  isWanted: (key: string) => boolean,
): ReadonlyMap<string, readonly Use[]> => {
  const byKey = new Map<string, Use[]>();
  for (const { node, runs } of nodes) {
    // Finished runs are sorted newest first.
    const run = runs.find(({ isRunning }) => !isRunning);
    if (run === undefined) continue;
    for (const { key, generation } of run.used) {
      if (!isWanted(key)) continue;
      const uses = byKey.get(key) ?? [];
      const isNodeListed = uses.at(-1)?.node === node;
      if (!isNodeListed) uses.push({ node, run: run.id, generation });
      byKey.set(key, uses);
    }
  }
  return byKey;
};
