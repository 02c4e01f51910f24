/** The status or result of a run, as text, as JSON and as an exit code. */
import type { CancelledRun, FetchedResult, RunState } from '../../orchestration/operations/index.ts';
import { awaitedRunIn, missedCleanupsText, type RunFacts } from '../../orchestration/plans/engine/index.ts';
import {
  isProgram,
  isSigned,
  runTitle,
  streamsOf,
  type PlanResult,
  type PlanRun,
  type PlanView,
  type TargetView,
} from '../../orchestration/plans/model/index.ts';
import type { OutputStream } from '../command/environment.ts';
import { exitCodes } from '../command/exit-codes.ts';
import type { ExitCode } from '../command/exit-codes.ts';
import { roughDuration, escapeForTerminal } from '../command/output.ts';
import { liveTable, windowText } from './live-table.ts';
import { nodesDone, outputLines } from './program-outputs.ts';
import { isRerunWait, rerunWaitResultLine } from './rerun-wait-lines.ts';
import { runHeading, type ShownRun } from './shown-run.ts';
import { writeNoopReport, writeSummary } from './summary.ts';

export const exitCodeOf: Readonly<Record<PlanResult['outcome'], ExitCode>> = {
  ok: exitCodes.done,
  failed: exitCodes.planFailed,
  timed_out: exitCodes.timedOut,
  cancelled: exitCodes.planCancelled,
};

const outcomeText: Readonly<Record<PlanResult['outcome'], string>> = {
  ok: 'succeeded',
  failed: 'failed',
  timed_out: 'timed out',
  cancelled: 'was cancelled',
};

const isoTime = (ms: number | undefined): string | undefined =>
  ms === undefined ? undefined : new Date(ms).toISOString();

const targetAsJson = (
  { sinceMs, data, isResultOnNode, hasSensitive, ...target }: TargetView,
  fetched: FetchedResult | undefined,
): object => {
  // The store lacks a part of a task's result if that is too large or sensitive. The whole result is then fetched from the node.
  const isPartialInStore = isResultOnNode === true || hasSensitive === true;
  const resultFields = isPartialInStore ? fetched : { value: data };
  const { output } = target;
  const outputField = output === undefined ? {} : { output: { ...output, ...streamsOf(output) } };
  return { ...target, ...outputField, ...resultFields, since: isoTime(sinceMs) };
};

export const runAsJson = (
  { address, endedAtMs }: ShownRun,
  { facts, view }: RunState,
  results: ReadonlyMap<TargetView, FetchedResult>,
): object => {
  const { result } = view;
  return {
    plan: address.plan,
    run: address.run,
    noop: facts.run.noop,
    resumes: facts.run.resumes?.run,
    waitsForRun: awaitedRunIn(facts.place),
    startedAt: isoTime(facts.startedAtMs),
    endedAt: isoTime(endedAtMs),
    outcome: result?.outcome,
    cause: result?.cause,
    steps: view.steps.map(({ targets, ...step }) => ({
      ...step,
      targets: targets.map((target) => targetAsJson(target, results.get(target))),
    })),
  };
};

const writeLines = (output: OutputStream, lines: readonly string[]): void => {
  output.write(lines.map((line) => `${line}\n`).join(''));
};

/** Whether the run is an ad hoc command, script or task. Its steps come from no file, so they have no line numbers. */
const isAdHocProgram = ({ plan }: PlanRun): boolean =>
  plan.steps.every((step) => {
    const isFromFile = step.line > 0;
    return !isFromFile && isProgram(step);
  });

/** The line that says how the run ended, and after how long. */
const headlineOf = (
  { address, endedAtMs = 0 }: ShownRun,
  { startedAtMs, run }: RunFacts,
  result: PlanResult,
): string => {
  const { outcome, cause } = result;
  const duration = roughDuration(endedAtMs - startedAtMs);
  const heading = runHeading(address, runTitle(run.plan));
  const waitLine = isRerunWait(run.plan) ? rerunWaitResultLine(result, heading, duration) : undefined;
  if (waitLine !== undefined) return waitLine;
  const headline = `${heading} ${outcomeText[outcome]} after ${duration}`;
  const isCauseShownWithSteps =
    outcome === 'failed' && run.plan.steps.length > 0 && result.hasAdvice !== true && result.isCut !== true;
  if (cause === undefined || outcome === 'ok' || isCauseShownWithSteps) return headline;
  return `${headline}: ${escapeForTerminal(cause)}`;
};

/** What an unfinished run is doing, and for how long it has existed. */
export const activityText = ({ place, startedAtMs }: RunFacts, nowMs: number): string => {
  const [awaited, age] = [awaitedRunIn(place), roughDuration(nowMs - startedAtMs)];
  return awaited === undefined
    ? `running for ${age}`
    : `waiting for run ${escapeForTerminal(awaited)}, started ${age} ago`;
};

const continuationText = ({ resumes }: PlanRun): string =>
  resumes === undefined ? '' : `It continues run ${escapeForTerminal(resumes.run)}.\n`;

const writeFinishedRun = (
  output: OutputStream,
  shownRun: ShownRun,
  facts: RunFacts,
  view: PlanView,
  result: PlanResult,
  ordersShown?: ReadonlySet<string>,
): void => {
  const { commandLineReference } = shownRun;
  const { run } = facts;
  const headline = headlineOf(shownRun, facts, result);
  if (run.plan.steps.length === 0) {
    // A scheduled run that could not start has nothing to list or to resume.
    output.write(`${headline}\n`);
    return;
  }
  const isAdHoc = isAdHocProgram(run);
  const nodeOutput = outputLines(view, {
    facts,
    commandLineReference,
    isPlan: !isAdHoc,
    shown: ordersShown,
  });
  if (isAdHoc) {
    // A user who runs a command mainly wants its output, so that comes first, and there is no table of steps.
    writeLines(output, nodeOutput);
    const separator = nodeOutput.length > 0 ? '\n' : '';
    output.write(`${separator}${headline}: ${nodesDone(view)} ok\n`);
    return;
  }
  output.write(`${headline}\n`);
  if (isRerunWait(run.plan)) return;
  output.write(`${continuationText(run)}\n`);
  writeSummary(output, result, view);
  if (nodeOutput.length > 0) {
    output.write('\nPrinted:\n');
    writeLines(output, nodeOutput);
  }
  writeNoopReport(output, view, run);
  // Signed work cannot be resumed, because a signature is valid for only one order per node.
  if (
    result.outcome !== 'ok' &&
    result.newerRun === undefined &&
    result.isCut !== true &&
    !run.plan.steps.some(isSigned)
  )
    output.write(`\nTo resume: futurestore plan resume ${escapeForTerminal(commandLineReference)}\n`);
};

/** Prints the run's summary if it has ended, and else all steps and nodes. The output of `ordersShown` is not printed again. */
export const writeRun = (
  output: OutputStream,
  shownRun: ShownRun,
  { facts, view }: RunState,
  nowMs: number,
  ordersShown?: ReadonlySet<string>,
): void => {
  const { address, waits } = shownRun;
  if (view.result !== undefined) {
    writeFinishedRun(output, shownRun, facts, view, view.result, ordersShown);
    return;
  }
  const title = `${runHeading(address, runTitle(facts.run.plan))} ${activityText(facts, nowMs)}${windowText(facts.run, nowMs)}`;
  const lines = liveTable({
    view,
    run: shownRun.commandLineReference,
    title,
    nowMs,
    waits,
    columns: Infinity,
    rows: Infinity,
  });
  writeLines(output, lines);
  output.write(continuationText(facts.run));
};

export const cancelledLine = ({ run, cancelled, missedCleanups }: CancelledRun): string => {
  const missed = missedCleanups === undefined ? '' : `; ${missedCleanupsText(missedCleanups)}`;
  return `${escapeForTerminal(`run ${run} ${cancelled ? 'was cancelled' : 'had already finished'}${missed}`)}\n`;
};
