/** The view of one future: its value if it may be shown, its waiters, and the Puppet runs that used it. */
import type { Future } from '../../../client/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import type { FutureUse, ShownValue, StatusTone, ViewOf, RowRange } from '../../models/index.ts';
import { inputsWithKey } from './rerun-inputs.ts';
import type { Snapshot } from './snapshot.ts';
import { withKeyAsPronoun, waitersOf } from './waits.ts';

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
    waiters: waitersOf(awaitedKey, window),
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
    ...(state === 'resolved' && { contentType, value: shownValue(future) }),
    ...(state !== 'resolved' && { story: explanation }),
  };
};

const utf8 = new TextDecoder('utf-8', { fatal: true });

const shownValue = ({ sensitive, value = new Uint8Array() }: Future): ShownValue => {
  if (sensitive) return { kind: 'sensitive' };
  try {
    const text = utf8.decode(value);
    const isWhole = text.length <= textLengthMax;
    return {
      kind: 'text',
      // The cut may have split a surrogate pair.
      text: isWhole ? text : text.slice(0, textLengthMax).replace(/\p{Surrogate}/gu, ''),
      isWhole,
    };
  } catch {
    return { kind: 'bytes', size: value.length };
  }
};

type KeyVersion = Pick<Future, 'key' | 'generation' | 'changedAtMs'>;

/** The nodes whose last Puppet run used the key while it was applied (`applied`), or while its catalog was compiled. */
export const usesOf = (
  { nodes, facts }: Pick<Snapshot, 'nodes' | 'facts'>,
  { key, generation, changedAtMs }: KeyVersion,
  applied = usesByKey(nodes, (usedKey) => usedKey === key),
): readonly FutureUse[] => {
  const uses = new Map<string, FutureUse>();
  for (const use of applied.get(key) ?? [])
    uses.set(use.node, { id: use.node, ...use, isOld: use.generation < generation });
  for (const { kind, name, consumers } of inputsWithKey(facts, key))
    for (const { report, state } of consumers) {
      const { node, outdatedSinceMs = 0 } = report;
      if (uses.has(node)) continue;
      const run = nodes.byName.get(node)?.runs.find(({ isRunning }) => !isRunning)?.id ?? '';
      // Another key can be what has changed a pattern.
      const isOld = state === 'changed' && (kind === 'key' || changedAtMs >= outdatedSinceMs);
      uses.set(node, {
        id: node,
        node,
        run,
        how: kind === 'key' ? 'at compile time' : `through ${name}`,
        isOld,
      });
    }
  return [...uses.values()];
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
