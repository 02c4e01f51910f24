/** Compiles the plan that a schedule starts. */
import {
  compilePlan,
  knownTaskOf,
  planProblemText,
  type FurtherFacts,
  type KnownNode,
  type Plan,
  type PlanSources,
  type Schedule,
  type Wanted,
} from '../plans/index.ts';

const noScripts =
  'a schedule cannot store scripts, because they can contain secrets: use a task from a module that the nodes have';

const noSecrets =
  'a schedule cannot store sensitive parameters: have the task read a file on the node, or get the value of a future';

const sourcesOf = ({ files, tasks }: Schedule): PlanSources => ({
  read: (plan) => {
    const found = Object.hasOwn(files, plan) ? files[plan] : undefined;
    return found && { file: found.file, content: new TextEncoder().encode(found.text) };
  },
  script: () => noScripts,
  task: (name) => {
    const found = Object.hasOwn(tasks, name) ? tasks[name] : undefined;
    return found === undefined ? `the schedule has no task ${name}` : knownTaskOf(name, found);
  },
});

/** The servers have neither a certificate for PuppetDB nor the files of whoever has added the schedule. */
const notThere: Readonly<Record<string, string>> = {
  answer:
    'a schedule cannot query PuppetDB: select nodes by facts, by classes, or by a group without a query',
  file: 'a schedule cannot read node lists from files: create a group with futurestore group set NAME @FILE',
};

export type ScheduledPlan =
  | { readonly plan: Plan }
  /** Why it can't run. */
  | { readonly problems: readonly string[] }
  /** This must be known first. */
  | { readonly wanted: readonly Wanted[] };

/** With the nodes that there are now. */
export const scheduledPlan = (
  schedule: Schedule,
  nodes: readonly KnownNode[],
  further: FurtherFacts = {},
): ScheduledPlan => {
  const { plan: name, parameters } = schedule;
  const compiled = compilePlan(sourcesOf(schedule), name, { parameters, nodes, further });
  if (!compiled.ok && compiled.wanted.length > 0) {
    const problems = new Set(compiled.wanted.flatMap(({ kind }) => notThere[kind] ?? []));
    return problems.size > 0 ? { problems: [...problems] } : { wanted: compiled.wanted };
  }
  if (!compiled.ok) return { problems: compiled.problems.map(planProblemText) };
  return compiled.secrets.size > 0 ? { problems: [noSecrets] } : { plan: compiled.plan };
};
