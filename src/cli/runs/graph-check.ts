/** The findings of `plan check`, as text and as an exit code. */
import { checkReport, checkTimeMsMax } from '../../orchestration/operations/index.ts';
import type { PlanFindings } from '../../orchestration/operations/index.ts';
import { someOf, uncheckedText } from '../../orchestration/plans/index.ts';
import type { AwaitedKey } from '../../orchestration/plans/index.ts';
import type { OutputStream } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { Table, visible } from '../command/output.ts';

const writeList = (output: OutputStream, heading: string, lines: readonly string[]): void => {
  if (lines.length === 0) return;
  output.write(`\n${heading}\n`);
  for (const line of lines) output.write(`  ${visible(line)}\n`);
};

const checkedText = ({ known, all }: PlanFindings['catalogs']): string => {
  if (all === 0) return '';
  if (known === all)
    return `\nChecked: the order of its steps, and ${all === 1 ? 'its one catalog' : `all ${all} catalogs`}.`;
  const checked = known === 0 ? 'only the order' : `the order of its steps, and ${known} of ${all} catalogs`;
  return `\nChecked: ${checked}. --catalogs or --modulepath gives the ${known === 0 ? '' : 'other '}catalogs.`;
};

const soundText = ({ soundness, catalogs, unchecked, heldUp }: PlanFindings): string => {
  const { isSound, neverRun, trouble, ifFails } = soundness;
  if (trouble !== undefined) return 'The plan can get stuck:';
  if (neverRun.length > 0) return `Never carried out, whatever happens: ${neverRun.join(', ')}`;
  if (isSound === true) {
    const ends = 'the plan comes to its end, however its steps end';
    const unless = [
      ...(catalogs.known < catalogs.all ||
      unchecked.length > 0 ||
      soundness.unchecked.some(({ hidesWaits }) => hidesWaits)
        ? ['a node waits for a value that comes too late']
        : []),
      ...(heldUp.length > 0 ? ['a node that has failed keeps its turn'] : []),
    ].join(', or ');
    return `${unless === '' ? `Sound: ${ends}` : `In this order, ${ends}, unless ${unless}`}.${checkedText(catalogs)}`;
  }
  return `Undecided: no way into trouble was found in ${checkTimeMsMax / 1000} s, also not in ${ifFails.length} failures that were tried.`;
};

const writeKeys = (
  output: OutputStream,
  awaited: readonly AwaitedKey[],
  some: (names: readonly string[]) => string,
): void => {
  if (awaited.length === 0) return;
  output.write('\n');
  new Table(output, ['KEY', 'PUBLISHED BY', 'AWAITED BY']).write(
    awaited.map(({ key, publishedBy, awaitedBy }) =>
      [key, some(publishedBy) || '-', some(awaitedBy)].map(visible),
    ),
  );
};

export const writeFindings = async (output: OutputStream, findings: PlanFindings): Promise<void> => {
  const { soundness, catalogs, unchecked, keys, afterWindow, notAsked } = findings;
  const { trouble, ifFails, untried } = soundness;
  output.write(`\n${soundText(findings).split('\n').map(visible).join('\n')}\n`);
  if (trouble !== undefined)
    for (const line of trouble.because.length > 0 ? trouble.because : trouble.way)
      output.write(`  ${visible(line)}\n`);
  const width = Math.max(...ifFails.map(({ step }) => step.length), 0);
  writeList(output, 'If a step fails:', [
    ...ifFails.map(({ step, effect }) => `${step.padEnd(width)}  ${effect}`),
    ...(untried > 0 ? [`${untried} more steps were not tried`] : []),
  ]);
  if (afterWindow.length > 0)
    output.write(
      `\nWhen the window of a run has closed, only these still begin: ${afterWindow.join(', ')}\n`,
    );
  writeKeys(output, keys.awaited, someOf);
  writeList(output, 'To look at:', checkReport(findings).problems);
  // Without any catalog, everything about values would be unknown.
  if (keys.awaited.length > 0 || keys.problems.length > 0) writeList(output, 'Not known:', keys.unknown);
  writeList(output, 'Not checked:', [
    // Otherwise the verdict says already that catalogs are missing.
    ...(catalogs.known === catalogs.all ? unchecked : []),
    ...soundness.unchecked.map(uncheckedText),
  ]);
  writeList(output, 'Not known without a cluster:', notAsked);
};

/** Ends the command with the exit codes of `net check` if the plan is not sound. */
export const endWith = ({ soundness: { isSound } }: PlanFindings): void => {
  if (isSound === false) throw new EndedWith(exitCodes.troubleFound);
  if (isSound === undefined) throw new EndedWith(exitCodes.undecided);
};
