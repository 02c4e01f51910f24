/** The output of commands and scripts, with identical outputs grouped: "37 nodes: active". */
import { printedLines } from '../../orchestration/outputs/index.ts';
import {
  parseStepName,
  isOk,
  isOutcome,
  type PlanView,
  type TargetView,
} from '../../orchestration/plans/model/index.ts';
import { attemptOrderKey, type RunFacts } from '../../orchestration/plans/engine/index.ts';
import { amountOfBytes, escapeForTerminal } from '../command/output.ts';
import { statusText } from './lanes.ts';

interface OutputOptions {
  readonly facts: RunFacts;
  /** How suggested commands refer to the run. */
  readonly commandLineReference: string;
  /** True for a plan run, whose summary reports failures. False for an ad hoc command, script or task. */
  readonly isPlan: boolean;
  /** The keys of the orders whose output was shown already. */
  readonly shown?: ReadonlySet<string> | undefined;
}

/** Targets with identical output. The first one represents them all. */
interface OutputGroup {
  readonly step: string;
  readonly targets: [TargetView, ...TargetView[]];
  /** For a step inside a loop that runs on other nodes, such as a load balancer: the loop's nodes for which it ran. */
  readonly loopNodes: Set<string>;
  readonly succeeded: boolean;
  readonly lines: readonly string[];
}

/** More names than this are only counted. */
const namesMax = { ok: 3, failed: 12 } as const;

const hasSucceeded = ({ status }: TargetView): boolean => status === 'changed' || status === 'unchanged';

const outputText = ({ output }: TargetView): string => output?.text ?? '';

const shouldList = (
  target: TargetView,
  { isPlan, wasShown }: { readonly isPlan: boolean; readonly wasShown: boolean },
): boolean => {
  const isFinished = isOutcome(target.status) || target.status === 'unknown';
  if (!isFinished) return false;
  // A plan's summary covers the targets without output.
  if (isPlan && outputText(target) === '') return false;
  // A failure is listed even if its output was shown already.
  if (!hasSucceeded(target)) return true;
  if (wasShown) return false;
  return target.output !== undefined || target.reason !== undefined;
};

const groupByOutput = (
  { steps }: PlanView,
  { facts, isPlan, shown = new Set() }: OutputOptions,
): readonly OutputGroup[] => {
  const groups = new Map<string, OutputGroup>();
  for (const { name, iteration, targets } of steps) {
    const step = parseStepName(name).shared;
    for (const target of targets) {
      const { status, output, exitCode, reason } = target;
      const wasShown = shown.size > 0 && shown.has(attemptOrderKey(facts, name, target));
      if (!shouldList(target, { isPlan, wasShown })) continue;
      const succeeded = hasSucceeded(target);
      const newOutput = wasShown ? '' : outputText(target);
      const loopNodes = iteration === undefined || iteration.node === target.node ? [] : [iteration.node];
      // Targets share a group if they agree in everything that is printed about them.
      const groupKey = JSON.stringify({
        newOutput,
        fullBytes: output?.bytes,
        fullSum: wasShown ? undefined : output?.sum,
        step: isPlan ? step : undefined,
        isForOtherNode: loopNodes.length > 0,
        failure: succeeded ? undefined : [status, exitCode],
        reason: newOutput === '' ? reason : undefined,
      });
      const group = groups.get(groupKey);
      if (group === undefined) {
        const isSilentSuccess = succeeded && newOutput === '';
        const lines = printedLines(isSilentSuccess ? (reason ?? '(no output)') : newOutput);
        groups.set(groupKey, { step, targets: [target], loopNodes: new Set(loopNodes), succeeded, lines });
      } else {
        group.targets.push(target);
        for (const node of loopNodes) group.loopNodes.add(node);
      }
    }
  }
  return [...groups.values()];
};

/** 'web1, web2'. For a large group: '37 nodes' if it succeeded, and 'web1, …, web12 and 25 more' if it failed. */
const nodesLabel = (nodes: ReadonlySet<string>, succeeded: boolean): string => {
  const max = succeeded ? namesMax.ok : namesMax.failed;
  const names = [...nodes].slice(0, max).map((node) => escapeForTerminal(node));
  if (nodes.size <= max) return names.join(', ');
  if (succeeded) return `${nodes.size} nodes`;
  return `${names.join(', ')} and ${nodes.size - max} more`;
};

const failureSuffix = (target: TargetView, isPlan: boolean): string => {
  const { status, exitCode, reason = '' } = target;
  // Despite exit code 0, a task can report an error, and a check after the program can fail. A plan's summary prints that reason.
  if (exitCode === 0) return isPlan ? '' : ` ${statusText(status)} (${escapeForTerminal(reason)})`;
  if (status === 'failed' && exitCode !== undefined) return ` failed with exit code ${exitCode}`;
  const hasOnlyReason = reason !== '' && outputText(target) === '';
  if (hasOnlyReason) return ` ${statusText(status)}: ${escapeForTerminal(reason)}`;
  return ` ${statusText(status)}`;
};

/** Such as 'restart: web1, web2 failed with exit code 1'. */
const titleOf = (group: OutputGroup, isPlan: boolean): string => {
  const prefix = isPlan ? `${escapeForTerminal(group.step)}: ` : '';
  const suffix = group.succeeded ? '' : failureSuffix(group.targets[0], isPlan);
  const { targets, loopNodes, succeeded } = group;
  const nodes = nodesLabel(new Set(targets.map(({ node }) => node)), succeeded);
  const purpose = loopNodes.size === 0 ? '' : ` for ${nodesLabel(loopNodes, succeeded)}`;
  return prefix + nodes + purpose + suffix;
};

/** If the result has only the tail of the output: a line that says how to get all of it. */
const truncationNote = ({ targets }: OutputGroup, commandLineReference: string): readonly string[] => {
  const [target] = targets;
  const fullBytes = target.output?.bytes ?? 0;
  if (fullBytes <= Buffer.byteLength(outputText(target))) return [];
  const command = `futurestore output ${escapeForTerminal(commandLineReference)} ${escapeForTerminal(target.node)}`;
  // A stored result can lack the checksum.
  const doubt = targets.length > 1 && target.output?.sum === undefined ? ', the rest may differ' : '';
  return [`(last part of ${amountOfBytes(fullBytes)}${doubt}; full output: ${command})`];
};

const renderGroup = (
  group: OutputGroup,
  { isPlan, commandLineReference }: OutputOptions,
): readonly string[] => {
  const title = titleOf(group, isPlan);
  const lines = [...truncationNote(group, commandLineReference), ...group.lines];
  if (lines.length === 0) return [title];
  if (lines.length === 1) return [`${title}: ${lines[0]}`];
  return [`${title}:`, ...lines.map((line) => `  ${line}`)];
};

/** Lists each distinct output once, under the nodes that produced it. Failures come last, where they are seen. */
export const outputLines = (view: PlanView, options: OutputOptions): readonly string[] => {
  const largestFirst = groupByOutput(view, options).toSorted((a, b) => b.targets.length - a.targets.length);
  const successes = largestFirst.filter((group) => group.succeeded);
  const failures = largestFirst.filter((group) => !group.succeeded);
  return [...successes, ...failures].flatMap((group) => renderGroup(group, options));
};

/** '37 of 38 nodes' */
export const nodesDone = ({ steps }: PlanView): string => {
  const targets = steps.flatMap((step) => step.targets);
  const done = targets.filter(({ status }) => isOutcome(status) && isOk(status));
  const count = targets.some(({ status }) => status === 'unknown') ? 'an unknown number' : done.length;
  return `${count} of ${targets.length} ${targets.length === 1 ? 'node' : 'nodes'}`;
};
