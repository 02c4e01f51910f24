/** A plan from its file, with its parameters and targets filled in. */
import { compilePlan, patchTask, nodesAsNamed, planProblemText } from '../../orchestration/plans/index.ts';
import type {
  FurtherFacts,
  Plan,
  ScriptWork,
  TaskDescription,
  TaskWork,
} from '../../orchestration/plans/index.ts';
import type { CommandEnvironment } from '../environment.ts';
import { EndedWith, exitCodes, UsageError } from '../exit-codes.ts';
import { patchOfOlderRelays, taskOfNodes } from './asked-tasks.ts';
import { withWanted } from './further-facts.ts';
import type { AskedCluster } from './graph-check.ts';
import { refuseUnfitNodes } from './known-nodes.ts';
import { findPlan } from './plan-files.ts';
import type { Luggage } from './sent-work.ts';

/** From words such as `version=2.4`. */
export const parametersOf = (words: readonly string[]): Readonly<Record<string, string>> => {
  const parameters = new Map<string, string>();
  for (const word of words) {
    const [, name, value] = /^([\w-]+)=([^]*)$/.exec(word) ?? [];
    if (name === undefined || value === undefined)
      throw new UsageError('a parameter of the plan must look like name=value');
    if (parameters.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    parameters.set(name, value);
  }
  return Object.fromEntries(parameters);
};

export interface PlanToRun {
  readonly plan: Plan;
  /** What is to be sent to the nodes of a step. */
  readonly luggageOf: (work: ScriptWork | TaskWork) => Luggage;
}

/** `words`: the parameters, as `name=value`. `cluster`: undefined if there is none to ask. Then each target is what the file calls it. */
export const compiledPlan = async (
  environment: CommandEnvironment,
  text: string,
  words: readonly string[],
  cluster: AskedCluster | undefined,
): Promise<PlanToRun> => {
  const { workingDirectory } = environment;
  const parameters = parametersOf(words);
  const nodes = cluster?.nodes ?? nodesAsNamed;
  const tasks = new Map<string, TaskDescription | string>();
  let further: FurtherFacts = {};
  const compiled = () => {
    const found = findPlan(text, workingDirectory, tasks);
    return { found, result: compilePlan(found.sources, found.name, { parameters, nodes, further }) };
  };
  let { found, result } = compiled();
  // Only the plan itself says what else it needs to know, and a sub-plan may need more.
  while (found.missing.size > 0 || (!result.ok && result.wanted.length > 0)) {
    const asked = [...found.missing].map(async (task) => [task, await askedTask(task, cluster)] as const);
    for (const [task, answer] of await Promise.all(asked)) tasks.set(task, answer);
    if (cluster !== undefined && !result.ok)
      further = await withWanted({ ...cluster, workingDirectory }, further, result.wanted);
    ({ found, result } = compiled());
  }
  const older = result.ok && cluster !== undefined ? await olderPatch(result.plan, cluster) : undefined;
  if (older !== undefined) {
    environment.stderr.write(
      `warning: some nodes have older relays, which run their older ${patchTask}: futurestore update upgrades them\n`,
    );
    tasks.set(patchTask, older);
    ({ found, result } = compiled());
  }
  const { files, modes } = found;
  const { secrets } = result.ok ? result : { secrets: new Map<unknown, never>() };
  if (!result.ok) {
    // Each problem has its line: what is wrong, where, and what to do.
    for (const problem of result.problems) environment.stderr.write(`${planProblemText(problem)}\n`);
    throw new EndedWith(exitCodes.usage);
  }
  for (const warning of result.warnings) environment.stderr.write(`${planProblemText(warning)}\n`);
  if (cluster !== undefined) refuseUnfitNodes(result.plan, nodes);
  const luggageOf = (work: ScriptWork | TaskWork): Luggage => {
    const sums = work.kind === 'script' ? { [work.name]: work.sum } : work.sums;
    return {
      // The nodes have the others themselves.
      files: new Map(
        Object.entries(sums).flatMap(([file, sum]) => {
          const content = files.get(sum);
          return content === undefined ? [] : [[file, content] as const];
        }),
      ),
      ...(work.kind === 'task' && { modes }),
      secrets: secrets.get(work) ?? {},
    };
  };
  return { plan: result.plan, luggageOf };
};

const olderPatch = (
  { steps }: Plan,
  { client, nodes: known, timeoutMs }: AskedCluster,
): Promise<TaskDescription | undefined> => {
  const nodes = steps.flatMap(({ work, targets }) =>
    work.kind === 'task' && work.name === patchTask ? targets : [],
  );
  return patchOfOlderRelays(client, { known, nodes, timeoutMs });
};

const askedTask = (name: string, cluster: AskedCluster | undefined): ReturnType<typeof taskOfNodes> => {
  if (cluster === undefined) return Promise.resolve('no node was asked');
  const { client, nodes, timeoutMs } = cluster;
  return taskOfNodes(client, name, { known: nodes, nodes: nodes.map((node) => node.name), timeoutMs });
};
