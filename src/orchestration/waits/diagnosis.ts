/**
 * Diagnoses a missing key: follows the chain of waiting producers to the root cause.
 *
 * Each link of the chain is a `Delay`: a producer, and what it awaits before it can publish.
 */
import { sealedContentType } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import { nodeOfKey, parseTurnKey, publisherOfKey } from '../../protocol/keys/index.ts';
import type { SetsWait } from '../../protocol/waiting/index.ts';
import { activityOn, type KnownNodes, type Activity, type PlanHold, type Worker } from './activity.ts';
import { principalDisplayName } from './phrases.ts';
import { blockingHolder, type TurnParticipant } from './turns.ts';
import type { Delay, WaitGraph } from './wait-graph.ts';

/** A future as returned by `get` or `list`. */
export type ShownFuture = Pick<
  Future,
  'state' | 'generation' | 'producer' | 'changedAtMs' | 'expiresAtMs' | 'rejection' | 'sealed'
> & {
  readonly contentType?: string;
  /** Pending, and its producer has had no connection since then. */
  readonly producerGoneSinceMs?: number;
  /** If the producer stays offline, the future is rejected with PRODUCER_LOST at this time. */
  readonly producerLostAtMs?: number;
};

/** A listing has only the content type of a sealed value. A future that was opened has its own content type, and its readers. */
export const isSealed = (future: ShownFuture | undefined): boolean =>
  future?.sealed !== undefined || future?.contentType === sealedContentType;

/** The cluster state that a diagnosis reads. */
export interface WaitContext {
  /** Must contain the waiting records, and the states of the futures that they name. */
  readonly graph: WaitGraph;
  /** Undefined if there is no such key. */
  readonly futureOf: (key: string) => ShownFuture | undefined;
  readonly nodes: KnownNodes;
  /** Suggests a declared key that resembles an undeclared one. See `nearestKey`. */
  readonly nearestTo?: (key: string) => string | undefined;
  /** The holders and waiters of a turn. See `queueFor`. */
  readonly queueOfTurn?: (turn: string) => readonly TurnParticipant[];
}

/** The principal (`realm:name`) that declared or published the value, and the node that must produce the next one. */
interface Producer {
  readonly producer: string;
  readonly node: string;
}

/**
 * The state of the last key in the chain. The `kind` strings are public: they appear as `cause` in JSON output.
 *
 * `Activity` adds what is working on the value, such as a Puppet run (`worker`), or since when nothing has been
 * (`idleSinceMs`, 0 if unknown).
 */
export type RootCause =
  /** The key is not declared. `node` is the node that owns it, if any; `awaySinceMs` is set if that node is offline. */
  | (Activity & {
      readonly kind: 'unannounced';
      readonly nearest?: string;
      readonly node?: string;
      readonly awaySinceMs?: number;
    })
  /** The key is declared, and its producer is working and not known to be waiting. */
  | { readonly kind: 'announced'; readonly producer: string; readonly worker: Worker }
  /** The key is declared and stays pending, but nothing is working on it any more. `awaySinceMs` is set if its node is offline. */
  | (Producer & { readonly kind: 'abandoned'; readonly idleSinceMs: number; readonly awaySinceMs?: number })
  /** The producer is offline. If it stays so, the future is rejected with PRODUCER_LOST. */
  | { readonly kind: 'gone'; readonly producer: string; readonly sinceMs: number; readonly lostAtMs: number }
  | (Activity & Producer & { readonly kind: 'expired'; readonly atMs: number })
  | (Activity &
      Producer & {
        readonly kind: 'rejected';
        readonly atMs: number;
        readonly code: string;
        readonly message: string;
      })
  /** The node is queued for a turn, a cluster-wide semaphore. If an idle holder blocks the queue, `node` and `idleSinceMs` describe it. */
  | {
      readonly kind: 'turn';
      /** The waiting node's entry in the queue. */
      readonly waiter: TurnParticipant;
      readonly queue: readonly TurnParticipant[];
      readonly node?: string;
      readonly idleSinceMs?: number;
    }
  | { readonly kind: 'resolved'; readonly producer: string }
  /** It is settled, but in an earlier generation than the awaited one. */
  | (Activity &
      Producer & {
        readonly kind: 'earlier';
        readonly atMs: number;
        readonly generation: number;
        readonly leastGeneration: number;
        /** Only these nodes can read the value. Others automatically await the next generation. Empty if they are unknown. */
        readonly sealedFor?: readonly string[];
      })
  /** The last producer waits for keys that match a pattern. */
  | { readonly kind: 'pattern'; readonly pattern: string; readonly atLeast: number }
  /** The last awaited key occurs earlier in the chain. */
  | { readonly kind: 'deadlock' };

/** Why a key is missing. Its producer may be waiting for another key, whose producer may be waiting too, and so on. */
export interface Diagnosis {
  readonly key: string;
  /** The chain. Each entry explains the key that the previous entry awaits. */
  readonly delays: readonly Delay[];
  readonly rootCause: RootCause;
  /** Set if nothing is working on the last key, because a plan holds its node. */
  readonly hold?: PlanHold & { readonly node: string };
}

/** The current path of a depth-first search. A producer may wait for several things, so each link has alternatives. */
class Chain {
  readonly #links: { readonly delay: Delay; readonly alternatives: Iterator<Delay> }[] = [];

  delays(): readonly Delay[] {
    return this.#links.map(({ delay }) => delay);
  }

  /** Appends the next of the alternatives, and returns it. Undefined if none is left. */
  extend(alternatives: Iterator<Delay>): Delay | undefined {
    const next = alternatives.next();
    if (next.done === true) return undefined;
    this.#links.push({ delay: next.value, alternatives });
    return next.value;
  }

  /** Removes links from the end until one can be replaced by an alternative, and returns that. Undefined if all have been tried. */
  backtrack(): Delay | undefined {
    for (let link = this.#links.pop(); link !== undefined; link = this.#links.pop()) {
      const alternative = this.extend(link.alternatives);
      if (alternative !== undefined) return alternative;
    }
    return undefined;
  }
}

/**
 * Follows the waiting producers depth first, and returns the first chain that ends at a pattern, or at a key whose producer is not waiting.
 * If every chain leads back to a visited key, it returns the first of these deadlocks.
 */
export function diagnoseKey(key: string, context: WaitContext, leastGeneration = 0): Diagnosis {
  const chain = new Chain();
  const endingIn = (rootCause: RootCause): Diagnosis => ({
    key,
    delays: chain.delays(),
    rootCause,
    ...holdBehind(rootCause, context.nodes),
  });
  const visitedKeys = new Set<string>();
  let firstDeadlock: Diagnosis | undefined;
  let awaited: Delay['awaits'] = { kind: 'key', key, leastGeneration };
  while (awaited.kind === 'key') {
    if (visitedKeys.has(awaited.key)) {
      // A cycle is a deadlock only if no alternative leads out of it.
      firstDeadlock ??= endingIn({ kind: 'deadlock' });
      const alternative = chain.backtrack();
      if (alternative === undefined) return firstDeadlock;
      awaited = alternative.awaits;
    } else {
      visitedKeys.add(awaited.key);
      const delay: Delay | undefined = chain.extend(context.graph.delaysOf(awaited.key));
      if (delay === undefined) return endingIn(rootCauseOf(awaited.key, awaited.leastGeneration, context));
      awaited = delay.awaits;
    }
  }
  // The last producer awaits a pattern, which is a root cause itself.
  return endingIn(awaited);
}

/**
 * The last key in the chain. For a deadlock, the alphabetically first key of the cycle, so that all its members have the same
 * root.
 */
export function rootKeyOf(diagnosis: Diagnosis): string {
  const awaits = diagnosis.delays.at(-1)?.awaits;
  let rootKey = awaits?.kind === 'key' ? awaits.key : diagnosis.key;
  for (const { key } of deadlockWaits(diagnosis)) if (key < rootKey) rootKey = key;
  return rootKey;
}

/** The waits that form the deadlock at the end of the chain. Empty if there is none. */
export function deadlockWaits({
  key,
  delays,
  rootCause,
}: Diagnosis): readonly { readonly principal: string; readonly key: string }[] {
  if (rootCause.kind !== 'deadlock') return [];
  const waits = delays.flatMap(({ principal, awaits }) =>
    awaits.kind === 'key' ? [{ principal, key: awaits.key }] : [],
  );
  const repeatedKey = waits.at(-1)?.key;
  if (repeatedKey === key) return waits;
  // The first waits only lead to the cycle. For a → b → c → b, the waits are for b, c and b, and the last two form the cycle.
  const firstOccurrence = waits.findIndex((wait) => wait.key === repeatedKey);
  return waits.slice(firstOccurrence + 1);
}

const holdBehind = (rootCause: RootCause, { holdOf }: KnownNodes): Pick<Diagnosis, 'hold'> => {
  if (!('node' in rootCause) || rootCause.kind === 'turn' || 'worker' in rootCause) return {};
  const { node = '' } = rootCause;
  const hold = holdOf?.(node);
  return hold === undefined ? {} : { hold: { ...hold, node } };
};

function rootCauseOf(key: string, leastGeneration: number, context: WaitContext): RootCause {
  const { futureOf, nodes, nearestTo } = context;
  const future = futureOf(key);
  return future === undefined
    ? undeclaredCause(key, nodes, nearestTo?.(key))
    : rootCauseOfFuture(key, future, leastGeneration, context);
}

/** The root cause for a key that exists, and whose producer is not waiting for anything. */
export function rootCauseOfFuture(
  key: string,
  future: ShownFuture,
  leastGeneration: number,
  { nodes, queueOfTurn }: Pick<WaitContext, 'nodes' | 'queueOfTurn'>,
): RootCause {
  if (future.state === 'pending') return turnCause(key, queueOfTurn) ?? pendingCause(key, future, nodes);
  return settledCause(key, future, leastGeneration, nodes);
}

/** A node that is queued for a turn awaits its own `granted` key. Undefined for any other key. */
function turnCause(key: string, queueOfTurn: WaitContext['queueOfTurn']): RootCause | undefined {
  const turnKey = parseTurnKey(key);
  if (turnKey?.kind !== 'granted') return undefined;
  const queue = queueOfTurn?.(turnKey.turn) ?? [];
  const seeker = queue.find((participant) => participant.node === turnKey.node);
  if (seeker === undefined) return undefined;
  const holder = blockingHolder(queue);
  if (holder === undefined) return { kind: 'turn', waiter: seeker, queue };
  // The holder has been idle since its program exited, which settled its `atWork` future. Without a program, since it got the turn.
  const idleSinceMs = holder.atWork?.changedAtMs ?? holder.granted.changedAtMs;
  return { kind: 'turn', waiter: seeker, queue, node: holder.node, idleSinceMs };
}

/** The node from which the next value is expected. If a user has written the key on a node's behalf, it is the node that normally publishes it. */
function responsibleNode(key: string, producer: string, nodes: KnownNodes): string {
  const producerName = principalDisplayName(producer);
  const isNode = nodes.stateOf(producerName) !== undefined;
  if (isNode) return producerName;
  return publisherOfKey(key) ?? producerName;
}

function pendingCause(key: string, future: ShownFuture, nodes: KnownNodes): RootCause {
  const { producer, changedAtMs: declaredAtMs, producerGoneSinceMs, producerLostAtMs } = future;
  const node = responsibleNode(key, producer, nodes);
  const hasReconnected = nodes.stateOf(principalDisplayName(producer))?.connection.kind === 'connected';
  if (producerGoneSinceMs !== undefined && producerLostAtMs !== undefined && !hasReconnected)
    return { kind: 'gone', producer, sinceMs: producerGoneSinceMs, lostAtMs: producerLostAtMs };
  const { worker, idleSinceMs } = activityOn(node, nodes, declaredAtMs, producerGoneSinceMs);
  if (worker === undefined)
    return { kind: 'abandoned', producer, node, idleSinceMs, ...offlineField(node, nodes) };
  return { kind: 'announced', producer, worker };
}

function settledCause(
  key: string,
  future: ShownFuture,
  leastGeneration: number,
  nodes: KnownNodes,
): RootCause {
  const { state, generation, producer, changedAtMs } = future;
  const node = responsibleNode(key, producer, nodes);
  if (state === 'resolved' && generation >= leastGeneration) return { kind: 'resolved', producer };
  // The future is settled but unusable, so the wait depends on whoever produces its next generation.
  const nextProducer = { ...activityOn(node, nodes), producer, node };
  if (state === 'expired')
    return { kind: 'expired', ...nextProducer, atMs: future.expiresAtMs ?? changedAtMs };
  if (generation < leastGeneration)
    return {
      kind: 'earlier',
      ...nextProducer,
      atMs: changedAtMs,
      generation,
      leastGeneration,
      ...(isSealed(future) && { sealedFor: future.sealed?.for ?? [] }),
    };
  const { code = '', message = '' } = future.rejection ?? {};
  return { kind: 'rejected', ...nextProducer, atMs: changedAtMs, code, message };
}

const offlineField = (node: string, nodes: KnownNodes): { readonly awaySinceMs?: number } => {
  const connection = nodes.stateOf(node)?.connection;
  return connection?.kind === 'away' ? { awaySinceMs: connection.sinceMs } : {};
};

const undeclaredCause = (key: string, nodes: KnownNodes, similarKey: string | undefined): RootCause => {
  const node = publisherOfKey(key);
  const nodeState = node === undefined ? undefined : nodes.stateOf(node);
  // The name of an existing node is no typo, although web2 is only one character away from web1.
  const isOfOtherNode = nodeState !== undefined && nodeOfKey(similarKey ?? '') !== node;
  const nearest = isOfOtherNode ? undefined : similarKey;
  const common = { kind: 'unannounced', ...(nearest !== undefined && { nearest }) } as const;
  if (node === undefined) return { ...common, idleSinceMs: 0 };
  let activity = activityOn(node, nodes);
  // A Puppet run declares all its keys when it starts. If it declared a similar key instead, it does not count as working on this one.
  const isMisspelt = activity.worker?.kind === 'run' && nearest !== undefined;
  if (isMisspelt) {
    const latestRun = nodeState?.runs[0];
    activity = { idleSinceMs: latestRun?.changedAtMs ?? 0 };
  }
  return { ...common, ...activity, node, ...offlineField(node, nodes) };
};

/** Diagnoses every missing key of a wait. */
export function diagnoseKeys(
  { sets, leastGeneration = 0 }: Pick<SetsWait, 'sets' | 'leastGeneration'>,
  context: WaitContext,
): readonly Diagnosis[] {
  return [...new Set(sets.flat())]
    .map((key) => diagnoseKey(key, context, leastGeneration))
    .filter(({ rootCause }) => rootCause.kind !== 'resolved');
}
