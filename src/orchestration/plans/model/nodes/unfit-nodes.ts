/**
 * Whether the targets of a plan accept its work. No run starts otherwise, whether a user or a schedule starts it.
 *
 * A node record lists the kinds of work that the relay accepts (`takes`), and those that need a signature (`signed`).
 * A node without a relay has `ownSchedule`.
 */
import {
  hasOldRelay,
  oldRelayText,
  sandboxProblem,
  type KnownNode,
  type NodeRecord,
  type NodeRecords,
} from './node-record.ts';
import { nodeNamesText } from './node-names.ts';
import type { Step } from '../plan.ts';
import { hasOwnSignature, kindText, signingAdvice, worksOf } from '../published/signed-plan.ts';
import type { WorkKind } from '../orders/work.ts';

export const nodeRecordsByName = (nodes: readonly KnownNode[]): NodeRecords =>
  new Map(nodes.map(({ name, nodeRecord }) => [name, nodeRecord]));

/** For each kind of work, the nodes that must accept it. */
const neededKinds = (steps: readonly Step[]): ReadonlyMap<WorkKind, ReadonlySet<string>> => {
  const needed = new Map<WorkKind, Set<string>>();
  for (const { work, reboot, check, targets } of steps)
    for (const kind of [work.kind, reboot?.kind, check?.work.kind]) {
      if (kind === undefined || kind === 'approve' || kind === 'reruns' || kind === 'for_each') continue;
      const nodes = needed.get(kind) ?? new Set();
      for (const target of targets) nodes.add(target);
      needed.set(kind, nodes);
    }
  return needed;
};

/** Why some target would never do its work. Undefined if all targets accept it. A step in `skip` may target a sandbox. */
export const unfitNodesProblem = (
  steps: readonly Step[],
  records: NodeRecords,
  skip: readonly string[] = [],
): string | undefined =>
  oldRelaysProblem(targetsOfNewWork(steps), records) ??
  unsignedProblem(steps, records) ??
  kindsProblem(steps, records) ??
  sandboxedProblem(without(steps, new Set(skip)), records);

const without = (steps: readonly Step[], names: ReadonlySet<string>): readonly Step[] =>
  steps.filter(({ name }) => !names.has(name));

const nodesWhere = (
  nodes: Iterable<string>,
  records: NodeRecords,
  matches: (record: NodeRecord | undefined) => boolean,
): ReadonlySet<string> => new Set([...nodes].filter((node) => matches(records.get(node))));

/** An `update` is how an old relay is upgraded. */
const targetsOfNewWork = (steps: readonly Step[]): readonly string[] =>
  [...neededKinds(steps)].flatMap(([kind, targets]) => (kind === 'update' ? [] : [...targets]));

/** A node that is switched off for good keeps its old record, so the advice covers that too. */
export const oldRelaysProblem = (nodes: Iterable<string>, records: NodeRecords): string | undefined => {
  const outdated = nodesWhere(nodes, records, hasOldRelay);
  if (outdated.size === 0) return undefined;
  return `${oldRelayText(`the relay on ${nodeNamesText(outdated)}`)}, or run futurestore nodes --forget if the node is gone`;
};

/** Finds targets that do not accept a kind of work, and reports the most specific reason. */
const kindsProblem = (steps: readonly Step[], records: NodeRecords): string | undefined => {
  for (const [kind, targets] of neededKinds(steps)) {
    const unknown = nodesWhere(targets, records, (record) => record === undefined);
    if (unknown.size > 0)
      return `no relay that accepts orders is known on ${nodeNamesText(unknown)}: check that you have permission to see the node, and that it runs a relay with "orders: { take: [${kind}] }" in its profile`;
    const refusing = nodesWhere(targets, records, (record) => record?.takes.includes(kind) !== true);
    const withoutRelay = nodesWhere(refusing, records, (record) => record?.ownSchedule !== undefined);
    if (withoutRelay.size > 0)
      return `${nodeNamesText(withoutRelay)} ${withoutRelay.size === 1 ? 'has' : 'have'} no relay, and can only run the Puppet agent: start a relay with "orders: { take: [${kind}] }" in its profile`;
    if (refusing.size > 0)
      return `${nodeNamesText(refusing)} ${refusing.size === 1 ? 'does' : 'do'} not accept ${kind} orders: add ${kind} to "orders: { take: […] }" in the relay's profile, and restart the relay`;
  }
  return undefined;
};

/** Finds targets whose profile accepts the work or its check, but whose relay refuses it in its sandbox. */
const sandboxedProblem = (steps: readonly Step[], records: NodeRecords): string | undefined => {
  for (const { name, work, check, targets } of steps)
    for (const [kind, subject] of [
      [work.kind, `step ${name}`],
      [check?.work.kind, `the check of step ${name}`],
    ] as const) {
      if (kind === undefined) continue;
      const [node, ...others] = nodesWhere(
        targets,
        records,
        (record) => record?.sandboxed?.includes(kind) === true,
      );
      if (node === undefined) continue;
      const rest = others.length === 0 ? '' : `. The same applies to ${nodeNamesText(new Set(others))}`;
      return `${subject} could not run: ${sandboxProblem(node, [kind])}${rest}`;
    }
  return undefined;
};

/** Finds targets that require a signature which neither the work itself nor a signed plan provides. */
const unsignedProblem = (steps: readonly Step[], records: NodeRecords): string | undefined => {
  for (const step of steps) {
    const { name, targets, signedPlan } = step;
    const usesEarlierResults = step.values !== undefined;
    for (const work of worksOf(step)) {
      if (hasOwnSignature(work)) continue;
      const requiringSignature = nodesWhere(
        targets,
        records,
        (record) => record?.signed?.includes(work.kind) === true,
      );
      if (requiringSignature.size === 0) continue;
      const verb = requiringSignature.size === 1 ? 'accepts' : 'accept';
      const demand = `${nodeNamesText(requiringSignature)} ${verb} ${kindText(work.kind)} only with an operator's signature`;
      if (signedPlan === undefined) return `${demand}: ${signingAdvice(work)}`;
      if (usesEarlierResults)
        return `${demand}, which cannot cover the result of another step that step ${name} uses: pass it as a parameter of the plan`;
    }
  }
  return undefined;
};
