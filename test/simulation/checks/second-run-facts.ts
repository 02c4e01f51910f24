/**
 * What the checks of `fleet/second-runs.ts` know of a run. In those plans, the steps `early…` and `late…` have a limit. The latter follow the
 * approval, and so do the cleanups. A schedule's plan has its name as the description.
 */
import type { LeftHalfWay, PlanRun, Step } from '../../../src/orchestration/plans/model/index.ts';
import { withListedOrder } from '../../../src/orchestration/plans/records/index.ts';
import type { Future } from '../../../src/protocol/index.ts';

export const rolledPlanName = 'rolled';
export const otherPlanName = 'rotated';
export const rolledPlanNames = [rolledPlanName, otherPlanName];

export type Stretch = 'early' | 'late';

export interface Run {
  readonly id: string;
  readonly plan: string;
  /** Outside loops, and with targets. */
  readonly steps: readonly Step[];
  readonly nodes: readonly string[];
  /** Those of its loops and limited steps. */
  readonly rolledNodes: readonly string[];
  readonly nodesWithTurn: readonly string[];
  readonly schedule: string | undefined;
  readonly hasApproval: boolean;
  readonly resumes: string | undefined;
  readonly inheritedNodes: readonly string[];
  readonly startRevision: number;
  /** By each stretch that has begun: the order that another run has given since, if any. */
  readonly intruders: Map<Stretch, string | undefined>;
  readonly openOrders: Set<string>;
  readonly orderedSteps: Set<string>;
  /** `STEP NODE` for each order. */
  readonly orderedTargets: Set<string>;
  /** The nodes for which an order of a loop or a limited step was claimed. */
  readonly touchedNodes: Set<string>;
  /** The half-way nodes in its place, or in its result if it has stopped for them. */
  halfWay: readonly LeftHalfWay[];
  stoppedFor: readonly LeftHalfWay[];
  /** The queue has stopped it, and it only cleans up. */
  isStopped: boolean;
  isExempt: boolean;
  end?: { readonly revision: number; readonly isOk: boolean };
}

export const isRolled = ({ name }: Pick<Step, 'name'>): boolean => /^(early|late)/.test(name);

export const runOf = (id: string, stored: PlanRun, { revision, contentType }: Future): Run => {
  const { plan, noop, beside, resumes } = withListedOrder(stored, contentType);
  const steps = plan.steps.filter(({ iteration, targets }) => iteration === undefined && targets.length > 0);
  return {
    id,
    plan: plan.name,
    steps,
    nodes: [...new Set(steps.flatMap(({ targets }) => targets))],
    rolledNodes: steps.filter(isRolled).flatMap(({ targets }) => targets),
    nodesWithTurn: steps.filter(({ turn }) => turn !== undefined).flatMap(({ targets }) => targets),
    schedule: plan.description,
    hasApproval: plan.steps.some(({ name }) => name === 'ask'),
    resumes: resumes?.run,
    inheritedNodes: Object.values(resumes?.halfWay ?? {}).flat(),
    startRevision: revision,
    intruders: new Map(),
    openOrders: new Set(),
    orderedSteps: new Set(),
    orderedTargets: new Set(),
    touchedNodes: new Set(),
    halfWay: [],
    stoppedFor: [],
    isStopped: false,
    isExempt: noop || beside === true,
  };
};

export const overlap = (one: readonly string[], other: readonly string[]): boolean =>
  one.some((node) => other.includes(node));

export const areOfTwoSchedules = (one: Run, other: Run): boolean =>
  one.schedule !== undefined && other.schedule !== undefined && one.schedule !== other.schedule;

/** Without the unlimited steps that have the same targets in both runs, if another step does not. */
const ownNodes = (run: Run, other: Run): readonly string[] => {
  const textOf = ({ targets }: Step): string => targets.toSorted().join();
  const twinOf = ({ name }: Step): Step | undefined => other.steps.find((step) => step.name === name);
  const differs = (step: Step): boolean => textOf(twinOf(step) ?? step) !== textOf(step);
  const isOwn = (step: Step): boolean => isRolled(step) || twinOf(step) === undefined || differs(step);
  return run.steps.some(differs) ? run.steps.filter(isOwn).flatMap(({ targets }) => targets) : run.nodes;
};

export const areRivals = (one: Run, other: Run): boolean => {
  if (one.plan !== other.plan) return overlap(one.rolledNodes, other.rolledNodes);
  const plain = [one, other].filter(({ rolledNodes }) => rolledNodes.length === 0);
  if (plain.some(({ steps }) => steps.length === 1)) return false;
  if (plain.length === 0 && !areOfTwoSchedules(one, other)) return overlap(one.nodes, other.nodes);
  return overlap(ownNodes(one, other), ownNodes(other, one));
};

/** The half-way nodes in a run's place in the queue. */
export const halfWayIn = ({ value = new Uint8Array() }: Future): readonly LeftHalfWay[] => {
  const record = new TextDecoder().decode(value);
  return record.includes('"halfWay"') ? (JSON.parse(record) as Pick<Run, 'halfWay'>).halfWay : [];
};
