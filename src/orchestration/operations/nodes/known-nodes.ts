/** Reads the node records, and checks that the nodes accept a plan's orders. */
import { visible } from '../../../lib/text/index.ts';
import {
  isProgramWork,
  knowsKind,
  nodeCardKey,
  nodesIn,
  ownScheduleText,
  settingsUsedBy,
} from '../../plans/index.ts';
import type { KnownNode, NodeCard, Plan, WorkKind } from '../../plans/index.ts';
import type { StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { listAll } from '../reads.ts';

export const knownNodes = async (client: StoreClient, timeoutMs: number): Promise<readonly KnownNode[]> =>
  nodesIn(await listAll(client, nodeCardKey('*'), { timeoutMs, values: true }));

/** More names than this are only counted. */
const namedMax = 5;

export const namesOf = (nodes: ReadonlySet<string>): string => {
  const named = [...nodes].slice(0, namedMax).map((node) => visible(node));
  const more = nodes.size - named.length;
  return `${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
};

/** What each target must do in the plan. */
const neededKinds = ({ steps }: Plan): ReadonlyMap<WorkKind, ReadonlySet<string>> => {
  const needed = new Map<WorkKind, Set<string>>();
  for (const { work, reboot, check, targets } of steps)
    for (const kind of [work.kind, reboot?.kind, check?.work.kind]) {
      if (kind === undefined || kind === 'approve') continue;
      const nodes = needed.get(kind) ?? new Set();
      for (const target of targets) nodes.add(target);
      needed.set(kind, nodes);
    }
  return needed;
};

/** Throws if a node would never do what the plan asks of it. So nothing begins then. */
export const refuseUnfitNodes = (plan: Plan, nodes: readonly KnownNode[]): void => {
  const cards = new Map(nodes.map(({ name, card }) => [name, card]));
  refuseUnsigned(plan, cards);
  refuseUnknownSettings(plan, cards);
  for (const [kind, targets] of neededKinds(plan)) {
    const unknown = new Set([...targets].filter((node) => cards.get(node) === undefined));
    if (unknown.size > 0)
      throw new OrchestrationError(
        'unfit_nodes',
        `no relay that accepts orders is known on ${namesOf(unknown)}: start a relay with "orders: { take: [${kind}] }" in its profile`,
      );
    const unwilling = new Set([...targets].filter((node) => cards.get(node)?.takes.includes(kind) !== true));
    const withoutRelay = new Set([...unwilling].filter((node) => cards.get(node)?.ownSchedule !== undefined));
    if (withoutRelay.size > 0)
      throw new OrchestrationError(
        'unfit_nodes',
        `${namesOf(withoutRelay)} ${withoutRelay.size === 1 ? 'has' : 'have'} no relay, and can only run the Puppet agent: start a relay with "orders: { take: [${kind}] }" in its profile`,
      );
    const older = new Set([...unwilling].filter((node) => !knowsKind(cards.get(node), kind)));
    if (older.size > 0)
      throw new OrchestrationError(
        'unfit_nodes',
        `the relay on ${namesOf(older)} is too old for ${kind} orders: update it, and add ${kind} to "orders: { take: […] }" in its profile`,
      );
    if (unwilling.size > 0)
      throw new OrchestrationError(
        'unfit_nodes',
        `${namesOf(unwilling)} ${unwilling.size === 1 ? 'does' : 'do'} not accept ${kind} orders: add ${kind} to "orders: { take: […] }" in the relay's profile, and restart the relay`,
      );
  }
};

const refuseUnknownSettings = ({ steps }: Plan, cards: ReadonlyMap<string, NodeCard | undefined>): void => {
  for (const { work, check, targets } of steps)
    for (const setting of [work, check?.work ?? work].flatMap(settingsUsedBy)) {
      const older = new Set(targets.filter((node) => cards.get(node)?.knows?.includes(setting) === false));
      if (older.size > 0)
        throw new OrchestrationError(
          'unfit_nodes',
          `the relay on ${namesOf(older)} is too old for ${setting}: update it`,
        );
    }
};

/** Throws if a node takes some of the work only with a signature, and there is none. */
const refuseUnsigned = ({ steps }: Plan, cards: ReadonlyMap<string, NodeCard | undefined>): void => {
  for (const { work, targets } of steps) {
    if (!isProgramWork(work) || work.signed !== undefined) continue;
    const asking = new Set(targets.filter((node) => cards.get(node)?.signed?.includes(work.kind)));
    if (asking.size > 0)
      throw new OrchestrationError(
        'unfit_nodes',
        `${namesOf(asking)} ${asking.size === 1 ? 'accepts' : 'accept'} a ${work.kind} only with an operator's signature: use futurestore ${work.kind} run with --key, because plans cannot be signed`,
      );
  }
};

/** A line for each target that nothing triggers, so that nobody wonders why it takes so long. */
export const scheduleLines = (
  { steps }: Plan,
  nodes: readonly KnownNode[],
  nowMs: number,
): readonly string[] => {
  const targets = new Set(steps.flatMap((step) => step.targets));
  const lines = nodes.flatMap(({ name, card }) =>
    card?.ownSchedule === undefined || !targets.has(name)
      ? []
      : [visible(ownScheduleText(name, card.ownSchedule, nowMs))],
  );
  const more = lines.length - namedMax;
  return more > 0 ? [...lines.slice(0, namedMax), `and likewise ${more} more nodes`] : lines;
};
