/**
 * The findings of `plan check`, as text and as an exit code.
 *
 * A plan is sound if it always finishes and each of its steps can run. `isSound` is undefined if the check could not decide.
 * The check cannot see missing catalogs, keys that are computed at run time, or the parts of the plan in `soundness.unchecked`.
 */
import { checkReport, checkTimeMsMax } from '../../orchestration/operations/index.ts';
import type { PlanFindings } from '../../orchestration/operations/index.ts';
import { abbreviatedList, uncheckedText, type AwaitedKey } from '../../orchestration/plans/analysis/index.ts';
import type { OutputStream } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { Table, escapeForTerminal } from '../command/output.ts';

const writeList = (output: OutputStream, heading: string, lines: readonly string[]): void => {
  if (lines.length === 0) return;
  output.write(`\n${heading}\n`);
  for (const line of lines) output.write(`  ${escapeForTerminal(line)}\n`);
};

/** Describes how many of the plan's catalogs were available to the check. */
const coverageText = ({ known: available, all: total }: PlanFindings['catalogs']): string => {
  if (available === total)
    return `Checked: the step order and ${total === 1 ? 'the only catalog' : `all ${total} catalogs`}.`;
  if (available === 0)
    return 'Checked: only the step order. Use --catalogs or --modulepath to check the catalogs.';
  return `Checked: the step order and ${available} of ${total} catalogs. Use --catalogs or --modulepath to check the other catalogs.`;
};

/** What the check guarantees for a sound plan, with the exceptions that it could not rule out. */
const guaranteeText = (findings: PlanFindings): string => {
  const { soundness, catalogs, runtimeKeys, stepsBlockedByKeptTurns } = findings;
  const mayHaveUnseenWaits =
    catalogs.known < catalogs.all ||
    runtimeKeys.length > 0 ||
    soundness.unchecked.some(({ hidesWaits }) => hidesWaits);
  const caveats: string[] = [];
  if (mayHaveUnseenWaits) caveats.push('a node waits for a value that is published too late');
  if (stepsBlockedByKeptTurns.length > 0) caveats.push('a failed node keeps its turn');
  const guarantee = 'the plan always finishes, whether its steps succeed or fail';
  if (caveats.length === 0) return `Sound: ${guarantee}.`;
  return `In this order, ${guarantee}, unless ${caveats.join(', or ')}.`;
};

const verdictText = (findings: PlanFindings): string => {
  const { isSound, neverRun, trouble } = findings.soundness;
  if (trouble !== undefined) return 'The plan can get stuck:';
  if (neverRun.length > 0) return `These steps can never run: ${neverRun.join(', ')}`;
  if (isSound !== true) return `Undecided: no problem was found within ${checkTimeMsMax / 1000} s.`;
  if (findings.catalogs.all === 0) return guaranteeText(findings);
  return `${guaranteeText(findings)}\n${coverageText(findings.catalogs)}`;
};

const writeVerdict = (output: OutputStream, findings: PlanFindings): void => {
  const verdictLines = verdictText(findings).split('\n').map(escapeForTerminal);
  output.write(`\n${verdictLines.join('\n')}\n`);
  const { trouble } = findings.soundness;
  if (trouble === undefined) return;
  const { because: explanation, way: eventsUntilStuck } = trouble;
  const details = explanation.length > 0 ? explanation : eventsUntilStuck;
  for (const line of details) output.write(`  ${escapeForTerminal(line)}\n`);
};

const failureEffectLines = ({ ifFails }: PlanFindings['soundness']): readonly string[] => {
  const width = Math.max(...ifFails.map(({ step }) => step.length), 0);
  return ifFails.map(({ step, effect }) => `${step.padEnd(width)}  ${effect}`);
};

const uncheckedLines = ({ soundness, catalogs, runtimeKeys }: PlanFindings): readonly string[] => {
  const planParts = soundness.unchecked.map(uncheckedText);
  // If catalogs are missing, the verdict already warns of unseen waits, so single keys are not listed.
  const hasAllCatalogs = catalogs.known === catalogs.all;
  return hasAllCatalogs ? [...runtimeKeys, ...planParts] : planParts;
};

const writeKeys = (output: OutputStream, awaited: readonly AwaitedKey[]): void => {
  if (awaited.length === 0) return;
  output.write('\n');
  new Table(output, ['KEY', 'PUBLISHED BY', 'AWAITED BY']).write(
    awaited.map(({ key, publishedBy, awaitedBy }) =>
      [key, abbreviatedList(publishedBy) || '-', abbreviatedList(awaitedBy)].map(escapeForTerminal),
    ),
  );
};

export const writeFindings = async (output: OutputStream, findings: PlanFindings): Promise<void> => {
  const { soundness, keys, afterWindow } = findings;
  writeVerdict(output, findings);
  writeList(output, 'If a step fails:', failureEffectLines(soundness));
  if (afterWindow.length > 0)
    output.write(
      `\nAfter a run's window closes, only these steps can still start: ${afterWindow.join(', ')}\n`,
    );
  writeKeys(output, keys.awaited);
  writeList(output, 'Warnings:', checkReport(findings).problems);
  // List the gaps in the findings about keys only if there are such findings. Without any catalog, the list would name everything.
  const hasKeyFindings = keys.awaited.length > 0 || keys.problems.length > 0;
  if (hasKeyFindings) writeList(output, 'Unknown:', keys.unknown);
  writeList(output, 'Not checked:', uncheckedLines(findings));
  writeList(output, 'Unknown without a cluster:', findings.skippedOffline);
};

/** Ends the command with the exit codes of `net check` if the plan is not sound. */
export const exitUnlessSound = ({ soundness: { isSound } }: PlanFindings): void => {
  if (isSound === false) throw new EndedWith(exitCodes.troubleFound);
  if (isSound === undefined) throw new EndedWith(exitCodes.undecided);
};
