/** Warns before an older run continues on nodes where a newer run of its plan has worked, which can roll back a deployment. */
import { planResultKey } from '../../../protocol/keys/index.ts';
import { isAdHoc, nodeNamesText, readRunFacts } from '../../plans/index.ts';
import type { RunFacts } from '../../plans/index.ts';
import type { OperationContext } from '../context.ts';
import { ifAllowed } from '../reads.ts';
import { listRuns } from './find-run.ts';

/** `plan` is the plan's name. `run` is the stored run, with the compiled plan and its options. */
type Run = Pick<RunFacts, 'plan' | 'id' | 'run' | 'startedAtMs' | 'result'>;

/** The targets of the steps that can change something. */
export const targetsOf = ({ run }: Pick<Run, 'run'>): readonly string[] => {
  if (run.noop) return [];
  return run.plan.steps
    .filter((step) => !step.noop && !run.skip.includes(step.name))
    .flatMap((step) => step.targets);
};

/** The nodes that the run has worked on, or may still work on. */
const affectedNodes = (run: Run): readonly string[] => {
  if (run.result === undefined) return targetsOf(run);
  const workedOn = new Set<string>();
  for (const { done: succeededNodes, halfDone = [], leftOut: otherNodes } of run.result.steps) {
    for (const node of [...succeededNodes, ...halfDone]) workedOn.add(node);
    for (const [node, { outcome }] of Object.entries(otherNodes))
      if (outcome === 'failed') workedOn.add(node);
  }
  return targetsOf(run).filter((node) => workedOn.has(node));
};

/** The runs that this one resumes, directly or through others, the latest first. */
const resumedBy = (thisRun: Run, others: readonly Run[]): readonly Run[] => {
  const byId = new Map(others.map((other) => [other.id, other]));
  const chain = new Set([thisRun]);
  // The loop also visits the runs that it adds.
  for (const { run } of chain) {
    const earlier = byId.get(run.resumes?.run ?? '');
    if (earlier !== undefined) chain.add(earlier);
  }
  return [...chain].slice(1);
};

/** The other runs that started after this one. A run that resumes another has the original's parameters, so the original's start applies. */
const newerThan = (thisRun: Run, others: readonly Run[]): readonly Run[] => {
  const earlier = resumedBy(thisRun, others);
  const { startedAtMs } = earlier.at(-1) ?? thisRun;
  return others.filter(
    (other) => other.id !== thisRun.id && other.startedAtMs > startedAtMs && !earlier.includes(other),
  );
};

/** `others` can be runs of any plan, newest first. */
export const newerRunsWarning = (thisRun: Run, others: readonly Run[]): string | undefined => {
  // Ad hoc runs share their plan's name, but not their work.
  if (isAdHoc(thisRun.run.plan)) return undefined;
  const targets = new Set(targetsOf(thisRun));
  const newer = newerThan(thisRun, others).filter(
    (other) => other.plan === thisRun.plan && affectedNodes(other).some((node) => targets.has(node)),
  );
  if (newer.length === 0) return undefined;
  const runLabels = newer.map(({ id, result }) => `${id} (${result?.outcome ?? 'in progress'})`);
  // The runs are formatted like a list of nodes.
  const names = nodeNamesText(new Set(runLabels));
  return `this run may undo the work of ${newer.length === 1 ? 'a newer run' : 'newer runs'} on the same nodes: ${names}`;
};

/** Reads the plan's newer runs from the store, as far as the user may see them, and returns `newerRunsWarning` for them. */
export const readNewerRunsWarning = async (
  { client, timeoutMs }: OperationContext,
  thisRun: Run,
): Promise<string | undefined> => {
  if (isAdHoc(thisRun.run.plan)) return undefined;
  const others: Run[] = [];
  // The newest first, back to the run with which this one's work began.
  let oldest = thisRun;
  const listed = await listRuns(client, thisRun.plan, { timeoutMs });
  for (const {
    run: id,
    future: { key: runKey, changedAtMs },
  } of listed) {
    const resumed = oldest.run.resumes?.run;
    if (changedAtMs <= oldest.startedAtMs && !listed.some(({ run }) => run === resumed)) break;
    const keys = [runKey, planResultKey(thisRun.plan, id)];
    const answers = await Promise.all(keys.map((key) => ifAllowed(client.get(key, { timeoutMs }))));
    const futures = answers.filter((future) => future !== undefined);
    const facts = readRunFacts(new Map(futures.map((future) => [future.key, future])));
    if (facts === undefined) continue;
    others.push(facts);
    if (id === resumed) oldest = facts;
  }
  return newerRunsWarning(thisRun, others);
};
