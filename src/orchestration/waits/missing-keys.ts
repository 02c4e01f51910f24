/**
 * Groups all waiters by the key that they lack, and explains each key. The most urgent comes first.
 *
 * A key's producer may itself be waiting for another key. A diagnosis follows this chain (`delays`) to the root cause at its end.
 *
 * A wait is stalled if nothing is working on its values. It is also stuck if the reason is a deadlock.
 */
import { turnGrantedKey, parseTurnKey } from '../../protocol/keys/index.ts';
import type { Wait } from '../../protocol/waiting/index.ts';
import { adviceFor } from './advice.ts';
import { deadlockWaits, rootCauseOfFuture, rootKeyOf, diagnoseKey } from './diagnosis.ts';
import type { RootCause, WaitContext, ShownFuture, Diagnosis } from './diagnosis.ts';
import { diagnosisText, type DiagnosisReader } from './diagnosis-text.ts';
import { principalDisplayName } from './phrases.ts';
import { effectiveWait } from './sealed-waits.ts';
import type { Waiter } from './waiters.ts';

/** The root causes, most urgent first. */
const causes = [
  'circle',
  'gone', // The producer is offline.
  'turn', // The waiter is queued for a turn, a cluster-wide semaphore.
  'abandoned', // The key is declared, but its producer has stopped working on it.
  'unannounced', // The key is not declared.
  'rejected',
  'expired',
  'earlier', // The value's generation is too old.
  'hidden', // The reader may not see the key.
  'announced', // The key is declared, and its producer is working on it.
  'pattern', // Too few keys match an awaited pattern.
  'resolved',
] as const satisfies readonly (Exclude<RootCause['kind'], 'deadlock'> | 'circle' | 'hidden')[];

export type Cause = (typeof causes)[number];

/** The cause as `waits --json` prints it. */
const publicCauseOf = ({ kind }: RootCause): Cause => (kind === 'deadlock' ? 'circle' : kind);

/** Whether no node is working on the value at the end of the chain, so that its waiters are stalled. */
const isStalledCause = (rootCause: RootCause): boolean => {
  switch (rootCause.kind) {
    case 'deadlock':
    case 'gone':
    case 'abandoned':
      return true;
    case 'unannounced':
    case 'expired':
    case 'rejected':
    case 'earlier':
      // A worker is a Puppet run or a plan that may still produce the value.
      return rootCause.worker === undefined;
    case 'turn':
      // `node` is set only if an idle holder blocks the queue.
      return rootCause.node !== undefined;
    case 'announced':
    case 'pattern':
    case 'resolved':
      return false;
    default:
      return rootCause satisfies never;
  }
};

/** Stalled keys come first, then the keys that are stalled only through them, and last the keys that need no intervention. */
const tiers = { stalled: 0, behindStalled: 1, progressing: 2, behindProgressing: 3 } as const;

/** A sort key: by tier, then by cause. 0 is the most urgent. */
const rankOf = (tier: keyof typeof tiers, cause: Cause): number =>
  tiers[tier] * causes.length + causes.indexOf(cause);

export const urgencyOf = ({ delays, rootCause }: Diagnosis): number => {
  // A deadlock has no end of the chain, so each of its keys counts as the root.
  const isRoot = rootCause.kind === 'deadlock' || delays.length === 0;
  if (isStalledCause(rootCause))
    return rankOf(isRoot ? 'stalled' : 'behindStalled', publicCauseOf(rootCause));
  return rankOf(isRoot ? 'progressing' : 'behindProgressing', publicCauseOf(rootCause));
};

export interface JudgedWaiter extends Waiter {
  /** The wait is part of a deadlock, or depends on one. */
  readonly isStuck: boolean;
  /** Nothing is working on the awaited values, nor on enough alternatives. */
  readonly isStalled: boolean;
}

/** Waiters are grouped by this id, normally the key itself. The waiters of a turn each await their own key, but form one group. */
const groupIdOfKey = (key: string): string => {
  const turnKey = parseTurnKey(key);
  return turnKey?.kind === 'granted' ? turnGrantedKey('*', turnKey.turn) : key;
};

const groupIdOfPattern = (pattern: string, atLeast = 1): string => `${pattern} (at least ${atLeast})`;

/** A missing key or pattern, with its explanation and its waiters. */
export interface MissingKey {
  /** The key, or a pattern with the required count. For a turn, a pattern that matches all nodes' keys. */
  readonly key: string;
  readonly cause: Cause;
  /** The explanation in one sentence, which names the key. */
  readonly explanation: string;
  /** What to do about it. */
  readonly advice: string;
  /** The `key` of the entry with the root cause, which may be this one. All keys of a deadlock have the same root. */
  readonly rootCauseKey: string;
  /** 0 comes first. */
  readonly urgency: number;
  readonly isStuck: boolean;
  /** Nothing is working on the key, and at least one waiter has no alternative. */
  readonly isStalled: boolean;
  /**
   * When the stall began: the connection was lost, the deadlock formed, or there was first a waiter but no active producer. Only
   * meaningful if `isStalled`.
   */
  readonly troubleSinceMs: number;
  /** The producer of the root key, as `realm:name`. */
  readonly producer?: string;
  /** The node that must act to remove the root cause. */
  readonly node?: string;
  /** When all waiters get an error, if the producer stays offline. */
  readonly lostAtMs?: number;
  /** Longest-waiting first. */
  readonly waiters: readonly JudgedWaiter[];
}

type ListedFuture = ShownFuture & { readonly key: string };

export interface MissingKeysInput {
  readonly waiters: readonly Waiter[];
  readonly context: WaitContext;
  /** The user who gets the explanations, and from whom some keys may be hidden. */
  readonly reader: DiagnosisReader;
  /** All futures of a pattern that the reader may list. */
  readonly futuresOf: (pattern: string) => readonly ListedFuture[];
}

/** The part of a `MissingKey` that does not depend on its waiters. */
interface Explanation extends Pick<
  MissingKey,
  | 'cause'
  | 'explanation'
  | 'advice'
  | 'rootCauseKey'
  | 'urgency'
  | 'isStalled'
  | 'producer'
  | 'node'
  | 'lostAtMs'
> {
  /** Since when nothing has worked on the key, which can be before the first waiter came. */
  readonly idleSinceMs: number;
}

interface Group {
  readonly key: string;
  readonly explanation: Explanation;
  readonly waiters: JudgedWaiter[];
}

/** The explanations of what one wait lacks, by group id. */
type Explanations = ReadonlyMap<string, Explanation>;

/** The waits that form a deadlock, each with its key and its principal. */
type DeadlockWaits = ReturnType<typeof deadlockWaits>;

export const missingKeys = (input: MissingKeysInput): readonly MissingKey[] => {
  const explainer = new Explainer(input);
  const groups = groupWaiters(input, explainer);
  const deadlockTimes = new Map<string, number>();
  for (const [root, waits] of explainer.deadlocks) deadlockTimes.set(root, formedAtMs(waits, groups));
  return [...groups.values()].map((group) => toMissingKey(group, deadlockTimes)).sort(byUrgency);
};

/** A relay renews its await of a turn every few seconds. The node has been waiting since it declared its grant to join the queue. */
const waitingSinceMs = ({ principal, wait, sinceMs }: Waiter, { futureOf }: WaitContext): number => {
  const key = wait.kind === 'sets' ? wait.sets[0]?.[0] : undefined;
  const turnKey = key === undefined ? undefined : parseTurnKey(key);
  if (key === undefined || turnKey?.kind !== 'granted' || turnKey.node !== principalDisplayName(principal))
    return sinceMs;
  const grant = futureOf(key);
  return grant?.state === 'pending' ? Math.min(sinceMs, grant.changedAtMs) : sinceMs;
};

/** Puts each waiter into the group of every key or pattern that it lacks. */
const groupWaiters = (
  { waiters, context }: MissingKeysInput,
  explainer: Explainer,
): ReadonlyMap<string, Group> => {
  const groups = new Map<string, Group>();
  for (const waiter of waiters) {
    const wait = effectiveWait(waiter.wait, waiter.principal, context);
    const explanations = explainer.explain(wait);
    const isStuck = context.graph.isStuck(waiter.record, waiter.index);
    const sinceMs = waitingSinceMs(waiter, context);
    const judged = { ...waiter, sinceMs, isStuck, isStalled: isStuck || isStalledWait(wait, explanations) };
    for (const [groupId, explanation] of explanations) {
      const group = groups.get(groupId);
      if (group === undefined) groups.set(groupId, { key: groupId, explanation, waiters: [judged] });
      else group.waiters.push(judged);
    }
  }
  for (const group of groups.values()) group.waiters.sort((a, b) => a.sinceMs - b.sinceMs);
  return groups;
};

/** Explains each key or pattern only once, because thousands of clients may wait for the same one. */
class Explainer {
  /** The deadlocks found so far, by root key. */
  readonly deadlocks = new Map<string, DeadlockWaits>();
  readonly #input: MissingKeysInput;
  readonly #cache = new Map<string, Explanation | undefined>();

  constructor(input: MissingKeysInput) {
    this.#input = input;
  }

  explain(wait: Wait): Explanations {
    const { context, futuresOf } = this.#input;
    const explanations = new Map<string, Explanation>();
    const addCached = (groupId: string, compute: () => Explanation | undefined): void => {
      const cacheKey = `${groupId} ${wait.leastGeneration ?? 0}`;
      if (!this.#cache.has(cacheKey)) this.#cache.set(cacheKey, compute());
      const explanation = this.#cache.get(cacheKey);
      if (explanation !== undefined) explanations.set(groupId, explanation);
    };
    if (wait.kind === 'pattern') {
      const groupId = groupIdOfPattern(wait.pattern, wait.atLeast);
      addCached(groupId, () => explainPattern(wait, futuresOf(wait.pattern), context));
    } else {
      for (const key of new Set(wait.sets.flat()))
        addCached(groupIdOfKey(key), () => this.#explainKey(key, wait.leastGeneration));
    }
    return explanations;
  }

  /** Undefined if the key is resolved. A deadlock that it finds is added to `deadlocks`. */
  #explainKey(key: string, leastGeneration: number | undefined): Explanation | undefined {
    const diagnosis = diagnoseKey(key, this.#input.context, leastGeneration);
    const { rootCause, delays } = diagnosis;
    if (rootCause.kind === 'resolved' && delays.length === 0) return undefined;
    const root =
      rootCause.kind === 'pattern'
        ? groupIdOfPattern(rootCause.pattern, rootCause.atLeast)
        : groupIdOfKey(rootKeyOf(diagnosis));
    if (rootCause.kind === 'deadlock' && !this.deadlocks.has(root))
      this.deadlocks.set(root, deadlockWaits(diagnosis));
    return explainDiagnosis(diagnosis, root, this.#input.reader);
  }
}

/** A deadlock forms when the last of its waits starts. */
const formedAtMs = (waits: DeadlockWaits, groups: ReadonlyMap<string, Group>): number =>
  waits.reduce((last, { key, principal }) => {
    const wait = groups.get(key)?.waiters.find((waiter) => waiter.principal === principal);
    return Math.max(last, wait?.sinceMs ?? 0);
  }, 0);

/** A wait for keys needs `atLeast` of its alternative sets. It is stalled if too few of them can be completed without intervention. */
const isStalledWait = (wait: Wait, explanations: Explanations): boolean => {
  if (wait.kind === 'pattern') return [...explanations.values()].some(({ isStalled }) => isStalled);
  const isProgressing = (key: string): boolean => explanations.get(groupIdOfKey(key))?.isStalled !== true;
  const progressing = wait.sets.filter((set) => set.every(isProgressing)).length;
  return progressing < (wait.atLeast ?? 1);
};

const toMissingKey = (
  { key, explanation, waiters }: Group,
  deadlockTimes: ReadonlyMap<string, number>,
): MissingKey => {
  const { idleSinceMs, ...rest } = explanation;
  const firstWaitMs = waiters[0]?.sinceMs ?? 0;
  // An offline producer is a problem from the moment it disconnects. An idle one is a problem only once it has a waiter.
  const sinceMs = explanation.cause === 'gone' ? idleSinceMs : Math.max(idleSinceMs, firstWaitMs);
  return {
    ...rest,
    key,
    isStuck: waiters.some(({ isStuck }) => isStuck),
    isStalled: explanation.isStalled && waiters.some(({ isStalled }) => isStalled),
    troubleSinceMs: deadlockTimes.get(explanation.rootCauseKey) ?? sinceMs,
    waiters,
  };
};

/** The advice, the producer and the node reveal the root cause, so the reader gets them only if every key of the chain is visible. */
const explainDiagnosis = (diagnosis: Diagnosis, root: string, reader: DiagnosisReader): Explanation => {
  const { key, rootCause, delays } = diagnosis;
  const isHidden = !reader.canSeeKey(key);
  const isChainVisible =
    !isHidden && delays.every(({ awaits }) => awaits.kind !== 'key' || reader.canSeeKey(awaits.key));
  const node = responsibleNodeOf(rootCause);
  return {
    cause: isHidden ? 'hidden' : publicCauseOf(rootCause),
    explanation: diagnosisText(diagnosis, reader),
    advice: adviceFor(isChainVisible ? rootCause : { kind: 'hidden' }, reader.canSeeKey),
    rootCauseKey: root,
    urgency: urgencyOf(diagnosis),
    isStalled: !isHidden && isStalledCause(rootCause),
    idleSinceMs: idleSinceOf(rootCause),
    ...(isChainVisible && 'producer' in rootCause && { producer: rootCause.producer }),
    ...(isChainVisible && node !== undefined && { node }),
    ...(rootCause.kind === 'gone' && { lostAtMs: rootCause.lostAtMs }),
  };
};

const responsibleNodeOf = (rootCause: RootCause): string | undefined => {
  if ('node' in rootCause) return rootCause.node;
  return 'producer' in rootCause ? principalDisplayName(rootCause.producer) : undefined;
};

/** Since when nothing has worked on the root key. 0 if that is unknown. */
const idleSinceOf = (rootCause: RootCause): number => {
  if (rootCause.kind === 'gone') return rootCause.sinceMs;
  // `atMs` is when the future expired or was settled, and `idleSinceMs` is when its node stopped working.
  const changedAtMs = 'atMs' in rootCause ? rootCause.atMs : 0;
  if (!('idleSinceMs' in rootCause)) return changedAtMs;
  return Math.max(changedAtMs, rootCause.idleSinceMs ?? 0);
};

const explainPattern = (
  { pattern, atLeast = 1, leastGeneration = 0 }: Extract<Wait, { kind: 'pattern' }>,
  futures: readonly ListedFuture[],
  context: WaitContext,
): Explanation => {
  const resolved = futures.filter(
    ({ state, generation }) => state === 'resolved' && generation >= leastGeneration,
  );
  const declared = futures.filter(({ state }) => state === 'pending');
  const progressing = declared.filter(
    (future) => !isStalledCause(rootCauseOfFuture(future.key, future, leastGeneration, context)),
  );
  const stalledCount = declared.length - progressing.length;
  const isStalled = resolved.length + progressing.length < atLeast;
  let explanation = `${resolved.length} of at least ${atLeast} futures matching ${pattern} are resolved, and ${declared.length} more are declared`;
  if (stalledCount > 0) explanation += `, ${stalledCount} of them by nodes that are not working on them`;
  const cause = resolved.length + declared.length < atLeast ? 'unannounced' : 'pattern';
  return {
    cause,
    explanation,
    advice: isStalled ? 'Run the nodes that publish these values.' : 'Nothing: the values are on their way.',
    rootCauseKey: groupIdOfPattern(pattern, atLeast),
    urgency: rankOf(isStalled ? 'stalled' : 'progressing', cause),
    isStalled,
    idleSinceMs: 0,
  };
};

const byUrgency = (a: MissingKey, b: MissingKey): number =>
  a.urgency - b.urgency ||
  b.waiters.length - a.waiters.length ||
  (a.waiters[0]?.sinceMs ?? 0) - (b.waiters[0]?.sinceMs ?? 0);
