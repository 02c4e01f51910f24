/**
 * Compiles a plan that the store holds as text: that of a schedule, or a published plan.
 *
 * `holder` says which of the two it is, in the words that messages use.
 *
 * Selectors can need further data, such as groups. The compiler then lists it in `wanted`, and the caller fetches it and compiles again
 * with that data in `further`.
 */
import {
  compilePlan,
  storedSources,
  type SelectorData,
  type PlanContext,
  type PlanHolder,
  type MissingSelectorData,
} from '../plans/language/index.ts';
import {
  planProblemText,
  planRefusalReason,
  type KnownNode,
  type Plan,
  type PlanRefusalReason,
  type Schedule,
  type StoredPlan,
} from '../plans/model/index.ts';

export const sensitiveParametersProblem = (holder: PlanHolder): string =>
  `${holder} cannot store sensitive parameters: have the task read a file on the node, or get the value of a future`;

/** A message for each kind of data that the servers cannot fetch: PuppetDB's answers, and files on the machine of the plan's author. */
export const unavailableFactProblems = (
  holder: PlanHolder,
  wanted: readonly MissingSelectorData[],
): readonly string[] => {
  const problems: Readonly<Record<string, string>> = {
    answer: `${holder} cannot query PuppetDB: select nodes by facts, by classes, or by a group without a query`,
    file: `${holder} cannot read node lists from files: create a group with futurestore group set NAME @FILE`,
  };
  return [...new Set(wanted.flatMap(({ kind }) => problems[kind] ?? []))];
};

type CompiledStoredPlan =
  | { readonly plan: Plan }
  /** Why it cannot run. */
  | { readonly problems: readonly string[]; readonly reason?: PlanRefusalReason }
  /** The data to fetch before compiling again. */
  | { readonly wanted: readonly MissingSelectorData[] };

export const compileStored = (
  stored: StoredPlan,
  holder: PlanHolder,
  context: PlanContext,
): CompiledStoredPlan => {
  const compiled = compilePlan(storedSources(stored, holder), stored.plan, { isStored: true, ...context });
  if (!compiled.ok && compiled.wanted.length > 0) {
    const problems = unavailableFactProblems(holder, compiled.wanted);
    return problems.length > 0 ? { problems } : { wanted: compiled.wanted };
  }
  if (!compiled.ok)
    return { problems: compiled.problems.map(planProblemText), reason: planRefusalReason(compiled.problems) };
  return compiled.secrets.size > 0
    ? { problems: [sensitiveParametersProblem(holder)] }
    : { plan: compiled.plan };
};

/** Compiles a schedule's plan for the given nodes. Without `isStored`, its text is judged as if it were new. */
export const scheduledPlan = (
  schedule: Schedule,
  nodes: readonly KnownNode[],
  further: SelectorData = {},
  isStored = true,
): CompiledStoredPlan =>
  compileStored(schedule, 'a schedule', { parameters: schedule.parameters, nodes, further, isStored });
