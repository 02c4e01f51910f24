/**
 * Turns stuck waits into symptoms (observed problems): one for each blocked turn, deadlock, undeclared key or failed producer.
 *
 * The input is a list of `WaitCause`s. Each has a `missing` key at the root of a chain of waits, and the clients that wait for it directly
 * or indirectly. For example, web1 awaits a key of db1, which is offline, and lb1 awaits a key of web1:
 *
 *   subject: 'node db1'
 *   what:    'db1 is offline'
 *   effect:  'web1 is waiting for its port, and 1 more is blocked indirectly.'
 *
 * If a subject in `because` has a problem too, the symptom is listed under that one, with `consequence` in place of `effect`.
 */
import { queueFor, principalDisplayName, blockingHolder } from '../../../orchestration/waits/index.ts';
import { parseTurnKey, turnSubkeysPattern } from '../../../protocol/waiting/index.ts';
import type { Action, RowRange } from '../../models/index.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { keyToExplain } from '../views/turn-waits.ts';
import type { WaitCause } from '../views/wait-causes.ts';
import { NameUnion } from './name-union.ts';
import { offlineFields } from './offline-symptoms.ts';
import type { Symptom } from './symptom.ts';
import { namesText, valueName, pluralize } from './texts.ts';
import { keptTurnSymptom } from './turn-symptoms.ts';

type Inputs = Pick<Snapshot, 'facts' | 'waits' | 'nodes' | 'plans'>;

/** The causes that are reported as one symptom. */
type CauseGroup = readonly [WaitCause, ...WaitCause[]];

/** Most waits are stuck only for a moment, and are not worth reporting. */
const reportAfterMs = 5000;

export const isReportable = ({ missing }: WaitCause, nowMs: number): boolean =>
  missing.isStalled && nowMs - missing.troubleSinceMs >= reportAfterMs;

const isTurnWait = ({ missing }: WaitCause): boolean => missing.cause === 'turn';
const isDeadlock = ({ missing }: WaitCause): boolean => missing.cause === 'circle';
/** For a pattern wait, `missing.key` is the pattern. */
const isPatternWait = ({ missing }: WaitCause): boolean => missing.waiters[0]?.wait.kind === 'pattern';

export const waitSymptoms = (inputs: Inputs): readonly Symptom[] => {
  const causes = inputs.waits.causes.filter((cause) => isReportable(cause, inputs.facts.nowMs));
  const valueCauses = causes.filter((cause) => !isTurnWait(cause));
  const valueSymptoms = groupByProducer(valueCauses).map((group) => groupSymptom(group, inputs));
  const turnSymptoms = causes.filter(isTurnWait).flatMap((cause) => turnWaitSymptoms(cause, inputs));
  return [...turnSymptoms, ...valueSymptoms];
};

/** A deadlock, or a key without a producer, forms its own group. */
const groupByProducer = (causes: readonly WaitCause[]): readonly CauseGroup[] => {
  const groups = new Map<string, [WaitCause, ...WaitCause[]]>();
  for (const cause of causes) {
    const { producer, key } = cause.missing;
    const groupId = isDeadlock(cause) || producer === undefined ? key : producer;
    const group = groups.get(groupId);
    if (group === undefined) groups.set(groupId, [cause]);
    else group.push(cause);
  }
  return [...groups.values()];
};

const groupSymptom = (group: CauseGroup, inputs: Inputs): Symptom => {
  const [first] = group;
  if (isDeadlock(first)) return deadlockSymptom(first, inputs);
  // When the first of these waits will fail, if its producer stays offline.
  const failsAtMs = Math.min(...group.map(({ missing }) => missing.lostAtMs ?? Infinity));
  const base = { ...commonFields(group), ...(failsAtMs < Infinity && { failsAtMs }) };
  const { producer } = first.missing;
  if (producer === undefined || isPatternWait(first))
    return { ...base, ...describeUndeclaredKey(group, inputs) };
  return { ...base, ...describeFailedProducer(group, principalDisplayName(producer), inputs) };
};

/** Blames the node that keeps a turn (a cluster-wide semaphore) without using it. Empty if there is no such node. */
const turnWaitSymptoms = (cause: WaitCause, inputs: Inputs): readonly Symptom[] => {
  const turn = parseTurnKey(cause.missing.key)?.turn ?? '';
  const turnFutures = inputs.facts.waits.futuresByPattern.get(turnSubkeysPattern(turn)) ?? [];
  const queue = queueFor(turn, turnFutures);
  const holder = blockingHolder(queue);
  if (holder === undefined) return [];
  // `turn-symptoms.ts` reports the same holder and names the waiters. This copy adds the blocked clients, without repeating that text.
  return [{ ...keptTurnSymptom(holder, queue), blocked: waiterNameSets(cause), consequence: '' }];
};

/** The names of the direct waiters, and those of the indirect ones. */
const waiterNameSets = ({ waiters }: WaitCause): readonly ReadonlySet<string>[] =>
  waiters.map(({ names }) => names);

/** The range of rows that a link to a list opens with. */
const firstRows: RowRange = { from: 0, count: 50 };

/** The fields that all these symptoms have. The group's first cause supplies the advice and the link. */
const commonFields = (group: CauseGroup) => {
  const [first] = group;
  const { key, advice, explanation } = first.missing;
  return {
    severity: 'bad',
    moment: 'since',
    sinceMs: Math.min(...group.map((cause) => cause.missing.troubleSinceMs)),
    blocked: group.flatMap(waiterNameSets),
    advice,
    detailsLink: isPatternWait(first)
      ? { text: explanation, topic: { kind: 'waits', filter: '', window: firstRows } }
      : {
          text: explanation,
          topic: { kind: 'wait', key: keyToExplain(first.missing) ?? key, window: firstRows },
        },
  } as const satisfies Partial<Symptom>;
};

/** Names the direct waiters, and counts the indirect ones. */
const waitersText = (group: readonly WaitCause[], awaitedText: string): string => {
  const direct = new NameUnion(group.flatMap((cause) => waiterNameSets(cause).slice(0, 1)));
  if (direct.size === 0) return '';
  const all = new NameUnion(group.flatMap(waiterNameSets));
  const indirect = all.size - direct.size;
  const indirectText =
    indirect === 0
      ? ''
      : `, and ${indirect.toLocaleString('en')} more ${pluralize(indirect, 'is', 'are')} blocked indirectly`;
  return `${namesText(direct)} ${pluralize(direct.size, 'is', 'are')} waiting for ${awaitedText}${indirectText}.`;
};

/** The fields that depend on why the values are missing. `broken` lists the failed nodes. */
type Description = Pick<
  Symptom,
  'subject' | 'because' | 'broken' | 'what' | 'effect' | 'consequence' | 'actions'
>;

/** Also describes a pattern that too few keys match. */
const describeUndeclaredKey = (group: CauseGroup, inputs: Inputs): Description => {
  const [first] = group;
  const { key, node } = first.missing;
  const owner = node === undefined || isProbablyMisspelt(key, inputs) ? undefined : node;
  return {
    subject: `key ${key}`,
    because: owner === undefined ? [] : [`node ${owner}`],
    broken: [],
    what: isPatternWait(first) ? `Too few values match ${key}` : `${key} has not been declared`,
    effect: waitersText(group, 'it'),
    consequence: waitersText(group, key),
    ...(owner !== undefined && {
      actions: (offers: Snapshot['offers']) => puppetRunActions(owner, inputs, offers),
    }),
  };
};

/** A key with a similar name suggests a typo, but not if the node is offline, which explains the missing key better. */
const isProbablyMisspelt = (key: string, { waits }: Inputs): boolean => {
  const { rootCause } = waits.explainKey(key).diagnosis;
  return (
    rootCause.kind === 'unannounced' && rootCause.nearest !== undefined && rootCause.awaySinceMs === undefined
  );
};

/** Offers a Puppet run, unless the node is offline now. */
const puppetRunActions = (
  node: string,
  { nodes, plans, facts }: Inputs,
  offers: Snapshot['offers'],
): readonly Action[] =>
  nodes.byName.get(node)?.connection.kind === 'away' ? [] : offers.toRun([node], plans, facts.nodes);

/** Describes the producer's failure, for each cause of a missing value. */
const producerTexts: Readonly<Record<string, (value: string) => string>> = {
  abandoned: (value) => `stopped before it published ${value}`,
  rejected: (value) => `failed to produce ${value}`,
  expired: (value) => `let ${value} expire`,
  // The key has a value, but a later generation is awaited.
  earlier: (value) => `has not renewed ${value}`,
};

const describeFailedProducer = (group: CauseGroup, node: string, inputs: Inputs): Description => {
  const [{ missing }] = group;
  const { key, cause } = missing;
  const isOneValue = group.length === 1;
  const valuesText = isOneValue ? `its ${valueName(key)}` : `${group.length} of its values`;
  if (cause === 'gone')
    return { ...offlineFields(node, inputs.facts), effect: waitersText(group, valuesText) };
  const { rootCause } = inputs.waits.explainKey(key).diagnosis;
  const reason = rootCause.kind === 'rejected' ? ` ${node} reported: ${rootCause.message}` : '';
  const failureText = producerTexts[cause]?.(valuesText) ?? `has not published ${valuesText}`;
  const valuesWithNodeText = isOneValue
    ? `${node}’s ${valueName(key)}`
    : `${group.length} values from ${node}`;
  return {
    subject: `values of ${node}`,
    // The two differ if a user has written the key on a node's behalf.
    because: [`node ${node}`, `node ${missing.node ?? node}`],
    broken: [node],
    what: `${node} ${failureText}`,
    effect: waitersText(group, isOneValue ? 'it' : 'them') + reason,
    consequence: waitersText(group, valuesWithNodeText),
    actions: (offers) => puppetRunActions(node, inputs, offers),
  };
};

const deadlockSymptom = (cause: WaitCause, { waits }: Inputs): Symptom => {
  const waitingProducers = waits.explainKey(cause.missing.key).diagnosis.delays;
  const deadlockedNames = new Set(waitingProducers.map(({ principal }) => principalDisplayName(principal)));
  const indirect = new NameUnion(waiterNameSets(cause), /* excluded */ deadlockedNames);
  return {
    ...commonFields([cause]),
    subject: `circle ${cause.missing.key}`,
    because: [],
    broken: [...deadlockedNames],
    what: `${namesText(new NameUnion([deadlockedNames]))} are deadlocked`,
    effect:
      indirect.size === 0
        ? 'They are waiting for each other, so waiting longer will not help.'
        : `${namesText(indirect)} ${pluralize(indirect.size, 'is', 'are')} waiting for them. Waiting longer will not help.`,
  };
};
