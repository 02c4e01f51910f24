/** The output of commands and scripts, with identical outputs grouped: "37 nodes: active". */
import { printedLines } from '../../orchestration/outputs/index.ts';
import { isOk, isOutcome, orderKey } from '../../orchestration/plans/index.ts';
import type { PlanView, TargetView } from '../../orchestration/plans/index.ts';
import { amountOfBytes, visible } from '../command/output.ts';
import { statusText } from './lanes.ts';

interface Same {
  /** Undefined if the run is only for this output. */
  readonly step: string | undefined;
  readonly targets: TargetView[];
  readonly isOk: boolean;
  readonly lines: readonly string[];
}

/** More names than this are only counted. */
const namesMax = { ok: 3, failed: 12 } as const;

const endingOf = ({ status, exitCode, reason = '', output }: TargetView, isPlan: boolean): string => {
  // A task can fail with exit code 0. A plan prints the reason itself, which can also be a check after the program.
  if (exitCode === 0) return isPlan ? '' : ` ${statusText(status)} (${visible(reason)})`;
  if (status === 'failed' && exitCode !== undefined) return ` failed with exit code ${exitCode}`;
  const why = reason === '' || (output !== undefined && output.text !== '') ? '' : `: ${visible(reason)}`;
  return ` ${statusText(status)}${why}`;
};

const titleOf = ({ step, targets, isOk: areOk }: Same): string => {
  const most = areOk ? namesMax.ok : namesMax.failed;
  const names = targets.slice(0, most).map(({ node }) => visible(node));
  const more = targets.length - names.length;
  const all =
    more > 0 && areOk
      ? `${targets.length} nodes`
      : `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  const [first] = targets;
  const about = step === undefined ? '' : `${visible(step)}: `;
  return areOk || first === undefined ? about + all : about + all + endingOf(first, step !== undefined);
};

/** Where to read what was too long for the outcome. */
const leftOut = ({ targets }: Same, run: string): readonly string[] => {
  const [first] = targets;
  const { text = '', bytes = 0 } = first?.output ?? {};
  const told = Buffer.byteLength(text);
  if (first === undefined || bytes <= told) return [];
  return [
    `(last part of ${amountOfBytes(bytes)}; full output: futurestore output ${run} ${visible(first.node)})`,
  ];
};

interface OutputOptions {
  readonly run: string;
  /** The run has other steps, and tells of their failures itself. */
  readonly isPlan: boolean;
  /** The keys of the orders whose output was shown already. */
  readonly shown?: ReadonlySet<string> | undefined;
}

/** The failures come last, where they are seen. */
export const outputLines = (
  { steps }: PlanView,
  { run, isPlan, shown = new Set() }: OutputOptions,
): readonly string[] => {
  const groups = new Map<string, Same>();
  for (const { name: step, targets } of steps)
    for (const target of targets) {
      const { node, status, attempt, output, exitCode, reason } = target;
      if (!isOutcome(status) || (isPlan && (output?.text ?? '') === '')) continue;
      const isGood = status === 'changed' || status === 'unchanged';
      const wasShown = shown.has(orderKey(node, run, `${step}.${attempt}`));
      if (isGood && (wasShown || (output === undefined && reason === undefined))) continue;
      const text = wasShown ? '' : (output?.text ?? '');
      const id = JSON.stringify([
        isPlan && step,
        isGood || [status, exitCode],
        text,
        output?.bytes,
        text === '' && reason,
      ]);
      const said = isGood ? text || (reason ?? '(no output)') : text;
      const group = groups.get(id) ?? {
        step: isPlan ? step : undefined,
        targets: [],
        isOk: isGood,
        lines: printedLines(said),
      };
      groups.set(id, group);
      group.targets.push(target);
    }
  return [...groups.values()]
    .toSorted((a, b) => Number(b.isOk) - Number(a.isOk) || b.targets.length - a.targets.length)
    .flatMap((group) => {
      const lines = [...leftOut(group, run), ...group.lines];
      const [line = '', ...more] = lines;
      if (lines.length === 0) return [titleOf(group)];
      return more.length === 0
        ? [`${titleOf(group)}: ${line}`]
        : [`${titleOf(group)}:`, ...lines.map((one) => `  ${one}`)];
    });
};

/** '37 of 38 nodes' */
export const nodesDone = ({ steps }: PlanView): string => {
  const targets = steps.flatMap((step) => step.targets);
  const done = targets.filter(({ status }) => isOutcome(status) && isOk(status));
  return `${done.length} of ${targets.length} ${targets.length === 1 ? 'node' : 'nodes'}`;
};
