/** Groups the runs of one Bolt process. Each of its operations on each node is a run, and hundreds would bury all others in a list. */
import type { Plan } from '../plan.ts';
import { boltPlanName, isAdHoc } from './run-title.ts';

const prefix = 'Bolt process ';

/** The plan's description names the process, because the stored run has no field for it. */
export const boltDescription = (id: string): string => prefix + id;

export interface GroupedRun {
  /** Undefined if the viewer cannot read it. */
  readonly plan: Plan | undefined;
  readonly startedBy: string;
  /** Undefined while it is running. */
  readonly outcome: string | undefined;
}

export interface RunGroup<Run> {
  /** The run that stands for the group: one that has failed, or else one that is running, or else the first. */
  readonly run: Run;
  /** Absent for a single run. */
  readonly title?: string;
}

/** A key that is equal for all runs of one Bolt process. Undefined if the run does not come from Bolt. */
export const boltProcessOf = ({ plan, startedBy }: Omit<GroupedRun, 'outcome'>): string | undefined =>
  plan?.name === boltPlanName && plan.description?.startsWith(prefix) === true && isAdHoc(plan)
    ? JSON.stringify([startedBy, plan.description])
    : undefined;

export const boltGroupTitle = (operations: number, nodes: readonly string[], failed: number): string => {
  const where = nodes.length === 1 ? nodes.join() : `${nodes.length} nodes`;
  return `bolt: ${operations} operations on ${where}${failed > 0 ? `, ${failed} not ok` : ''}`;
};

/** Each group takes the place of its first run. */
export const groupBoltRuns = <Run extends object>(
  runs: readonly Run[],
  describe: (run: Run) => GroupedRun,
): readonly RunGroup<Run>[] => {
  type Member = GroupedRun & { readonly run: Run };
  const groups = new Map<string | Run, [Member, ...Member[]]>();
  for (const run of runs) {
    const member = { ...describe(run), run };
    // A run that does not come from Bolt is its own key, and so forms a group of one.
    const key = boltProcessOf(member) ?? run;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [member]);
    else group.push(member);
  }
  return [...groups.values()].map((members) => {
    const failed = members.filter(({ outcome }) => outcome !== undefined && outcome !== 'ok');
    const running = members.find(({ outcome }) => outcome === undefined);
    const { run } = failed[0] ?? running ?? members[0];
    if (members.length === 1) return { run };
    const nodes = [...new Set(members.flatMap(({ plan }) => plan?.steps[0]?.targets ?? []))];
    return { run, title: boltGroupTitle(members.length, nodes, failed.length) };
  });
};
