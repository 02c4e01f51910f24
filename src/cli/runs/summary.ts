/** The summary of a finished run: each step, and which nodes failed or were skipped and why. */
import {
  toleratedText,
  isResultOfLoop,
  parseStepName,
  withIterationFields,
  changedInSpiteOfNoop,
  isOk,
  type PlanResult,
  type PlanRun,
  type PlanView,
  type StepResult,
} from '../../orchestration/plans/model/index.ts';
import type { OutputStream } from '../command/environment.ts';
import { Table, escapeForTerminal } from '../command/output.ts';
import { statusText } from './lanes.ts';

/** Nodes of one step that failed or were skipped for the same reason. */
interface FailureGroup {
  readonly step: string;
  readonly outcome: string;
  readonly cause: string;
  readonly nodes: string[];
}

/** More names than this are only counted. */
const nodesNamedMax = 12;

/** A step's result lists its successful nodes in `done`, and those that failed or were skipped in `leftOut`. */
const failureGroupsOf = (steps: readonly StepResult[]): readonly FailureGroup[] => {
  const groups = new Map<string, FailureGroup>();
  for (const { name: step, leftOut } of steps)
    for (const [node, { outcome, cause = '' }] of Object.entries(leftOut)) {
      const id = JSON.stringify([step, outcome, cause]);
      const group = groups.get(id);
      if (group === undefined) groups.set(id, { step, outcome: statusText(outcome), cause, nodes: [node] });
      else group.nodes.push(node);
    }
  return [...groups.values()];
};

/**
 * The steps outside loops, and the failures inside that a loop's result does not name: it has only the first for each node, and so
 * would hide a cleanup that failed too.
 */
const withUnnamedFailures = ({ steps, outcome: runOutcome }: PlanResult): readonly StepResult[] => {
  const loops = new Map(steps.filter(isResultOfLoop).map((loop) => [loop.name, loop]));
  return withIterationFields(steps).flatMap((step): readonly StepResult[] => {
    if (step.iteration === undefined) return [step];
    const { loop, node } = step.iteration;
    const { shared } = parseStepName(step.name);
    if (loops.get(loop)?.leftOut[node]?.cause?.startsWith(`step ${shared} `) === true) return [];
    const failures = Object.entries(step.leftOut).filter(
      ([, { outcome }]) =>
        outcome !== 'skipped' &&
        outcome !== 'cancelled' &&
        !(outcome === 'timed_out' && runOutcome === outcome),
    );
    const name = failures.every(([target]) => target === node) ? shared : step.name;
    return [{ ...step, name, leftOut: Object.fromEntries(failures) }];
  });
};

const namesOf = (nodes: readonly string[]): string => {
  const named = nodes.slice(0, nodesNamedMax).map((node) => escapeForTerminal(node));
  const more = nodes.length - named.length;
  return `${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
};

const nodeCount = ({ done, leftOut, unlisted = 0 }: StepResult): number =>
  done.length + Object.keys(leftOut).length + unlisted;

/** A step without nodes, such as an approval, is neither changed nor unchanged, so its success is shown as 'ok'. */
const outcomeCell = (step: StepResult): string => {
  if (!isOk(step.outcome) || step.done.length > 0 || step.unlisted !== undefined)
    return statusText(step.outcome);
  return (
    toleratedText(
      step.outcome,
      Object.values(step.leftOut).map(({ outcome }) => ({ status: outcome })),
    ) ?? 'ok'
  );
};

const nodesCell = (step: StepResult): string =>
  nodeCount(step) === 0 ? '' : `${step.done.length} of ${nodeCount(step)}`;

/** The cause of an unsuccessful step, unless its nodes are listed with their own causes below the table. */
const causeCell = ({ outcome, leftOut, cause = '' }: StepResult): string =>
  isOk(outcome) || Object.keys(leftOut).length > 0 ? '' : escapeForTerminal(cause);

/** A change that a node has reported in a dry run (`noop`). */
interface NoopChange {
  readonly step: string;
  readonly node: string;
  readonly description: string;
}

/** `noop` can be set for the whole run, or for single steps. */
const noopChangesOf = (view: PlanView, run: PlanRun): readonly NoopChange[] => {
  const realSteps = run.noop ? [] : run.plan.steps.filter(({ noop }) => !noop);
  const realStepNames = new Set(realSteps.map(({ name }) => name));
  const changes: NoopChange[] = [];
  for (const { name, iteration, targets } of view.steps) {
    if (realStepNames.has(name)) continue;
    for (const { node, status, reason } of targets) {
      const step = iteration?.node === node ? parseStepName(name).shared : name;
      if (status === 'changed' && reason !== undefined) changes.push({ step, node, description: reason });
    }
  }
  return changes;
};

/** A Puppet resource with `noop => false` is changed even in a dry run. */
const wasApplied = ({ description }: NoopChange): boolean => description.includes(changedInSpiteOfNoop);

const writeChanges = (output: OutputStream, title: string, changes: readonly NoopChange[]): void => {
  if (changes.length === 0) return;
  output.write(`\n${title}:\n`);
  for (const { step, node, description } of changes)
    output.write(
      `  ${escapeForTerminal(step)}: ${escapeForTerminal(node)}: ${escapeForTerminal(description)}\n`,
    );
};

const isUntouched = ({ status }: { readonly status: string }): boolean =>
  status === 'unchanged' || status === 'skipped';

/** Prints what nodes would have changed without `noop`. This is known only while their orders are in the store. */
export const writeNoopReport = (output: OutputStream, view: PlanView, run: PlanRun): void => {
  const changes = noopChangesOf(view, run);
  const simulatedChanges = changes.filter((change) => !wasApplied(change));
  writeChanges(output, 'Would change without noop', simulatedChanges);
  writeChanges(output, 'Changed despite noop', changes.filter(wasApplied));
  if (run.noop && view.steps.every((step) => isUntouched(step) && step.targets.every(isUntouched)))
    output.write('\nNothing was changed (noop).\n');
};

/** By step outside loops, the nodes that a resumed run has skipped, because an earlier run had done their work. */
const nodesDoneEarlier = ({ steps }: PlanView): ReadonlyMap<string, ReadonlySet<string>> => {
  const byStep = new Map<string, ReadonlySet<string>>();
  for (const { name, iteration, targets } of steps) {
    const nodes = targets.filter(({ isDoneEarlier }) => isDoneEarlier).map(({ node }) => node);
    if (iteration === undefined && nodes.length > 0) byStep.set(name, new Set(nodes));
  }
  return byStep;
};

/** The table counts only this run's own work. */
export const writeSummary = (
  output: OutputStream,
  result: PlanResult,
  view: PlanView = { steps: [] },
): void => {
  const doneEarlier = nodesDoneEarlier(view);
  const steps = result.steps
    .filter(({ name }) => parseStepName(name).node === undefined)
    .map((step) => ({
      ...step,
      done: step.done.filter((node) => doneEarlier.get(step.name)?.has(node) !== true),
    }));
  const hasCauses = steps.some((step) => causeCell(step) !== '');
  new Table(output, ['STEP', 'OUTCOME', 'OK', ...(hasCauses ? ['CAUSE'] : [])]).write(
    steps.map((step) => [
      escapeForTerminal(step.name),
      doneEarlier.has(step.name) && nodeCount(step) === 0 ? 'done earlier' : outcomeCell(step),
      nodesCell(step),
      ...(hasCauses ? [causeCell(step)] : []),
    ]),
  );
  if (result.isCut === true)
    output.write(
      '\nThe outcomes of single nodes are unknown: this run may have been too large for a release before 0.6.\n',
    );
  if (doneEarlier.size > 0) output.write('\nDone in an earlier run, and not repeated:\n');
  for (const [step, nodes] of doneEarlier)
    output.write(`  ${escapeForTerminal(step)}: ${namesOf([...nodes])}\n`);
  const groups = failureGroupsOf(withUnnamedFailures(result));
  if (groups.length === 0) return;
  output.write('\nFailed or skipped:\n');
  for (const { step, outcome, cause, nodes } of groups)
    output.write(
      `  ${escapeForTerminal(step)}: ${namesOf(nodes)}: ${outcome}${cause === '' ? '' : `: ${escapeForTerminal(cause)}`}\n`,
    );
};
