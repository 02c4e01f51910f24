/** What import and delete --pattern share: plan every step, show the plan, ask, write, and report. */
import { printableJson } from '../../lib/text/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { withProgress } from '../command/progress.ts';
import type { Cluster } from './cluster.ts';
import { standardOutput } from './long-output.ts';
import { Spool } from './spool.ts';
import { writeSteps, type Step } from './steps.ts';
import { isAction, keysText, Tally, type Outcome } from './tally.ts';

export interface KeyChanges {
  readonly cluster: Cluster;
  /** Nothing is written until it has ended. */
  readonly steps: AsyncIterable<readonly Step[]>;
  readonly isDryRun: boolean;
  readonly isJson: boolean;
  /** Called with the preview if there is something to write. Throws to write nothing. */
  readonly confirm: (lines: readonly string[]) => Promise<void>;
  /** Called after the planning, for further fields and lines of a dry run. */
  readonly dryRunNotes?: () => { readonly fields: object; readonly lines: readonly string[] };
  /** Printed if there is no step at all. */
  readonly emptyText: string;
}

/** The store does not have what the user has asked for. */
const isConflict = (outcome: Outcome): boolean =>
  outcome === 'differs' || outcome === 'protected' || outcome === 'changed';

const plan = (environment: CommandEnvironment, { steps }: KeyChanges, spool: Spool<Step>): Promise<Tally> =>
  withProgress(environment, async (progress) => {
    const tally = new Tally();
    for await (const group of steps) {
      for (const { outcome, key } of group) tally.add(outcome, key);
      await spool.add(group.filter(({ outcome }) => outcome !== 'unchanged'));
      progress.show(() => `${keysText(tally.count())} checked`);
    }
    return tally;
  });

const printDryRun = async (
  environment: CommandEnvironment,
  { isJson, dryRunNotes }: KeyChanges,
  spool: Spool<Step>,
  planned: Tally,
): Promise<void> => {
  const write = standardOutput(environment);
  const { fields, lines } = dryRunNotes?.() ?? { fields: {}, lines: [] };
  if (isJson) {
    const summary = printableJson({ dryRun: true, ...planned.asJson(), ...fields });
    await write(`${summary.slice(0, -1)},"keys":[`);
    let separator = '\n';
    for await (const group of spool.groups()) {
      await write(
        separator +
          group
            .map(({ key, outcome, unrecoverable }) => printableJson({ key, outcome, unrecoverable }))
            .join(',\n'),
      );
      separator = ',\n';
    }
    return write('\n]}\n');
  }
  for await (const group of spool.groups())
    await write(group.map(({ key, outcome }) => `${outcome}\t${key}\n`).join(''));
  const notes = planned.count(isAction) > 0 ? lines : [];
  for (const line of [...planned.lines('planned'), ...notes]) environment.stderr.write(`${line}\n`);
};

/** Keeps the error's code. The last batch may have been applied without an answer, hence "at least". */
const stoppedError = (error: unknown, isInterrupted: boolean, written: number, total: number): Error => {
  const state = `stopped after at least ${written} of ${keysText(total)}, and can be repeated for the rest`;
  const message = `${state}: ${isInterrupted ? 'interrupted' : errorMessage(error)}`;
  return error instanceof FuturestoreError
    ? new FuturestoreError(error.code, message, { cause: error })
    : new Error(message, { cause: error });
};

const write = (
  environment: CommandEnvironment,
  cluster: Cluster,
  spool: Spool<Step>,
  done: Tally,
  total: number,
): Promise<void> =>
  withProgress(environment, async (progress) => {
    const signal = environment.interruption();
    const onOutcome = (outcome: Outcome, key: string): void => {
      done.add(outcome, key);
      progress.show(() => `${done.count(isAction)} of ${keysText(total)} done`);
    };
    await writeSteps({ cluster, signal, onOutcome }, spool.groups()).catch((error: unknown) => {
      throw stoppedError(error, signal.aborted, done.count(isAction), total);
    });
  });

export const changeKeys = async (environment: CommandEnvironment, changes: KeyChanges): Promise<void> => {
  const spool = await Spool.open<Step>();
  try {
    const planned = await plan(environment, changes, spool);
    if (planned.count() === 0) environment.stderr.write(`futurestore: ${changes.emptyText}\n`);
    if (changes.isDryRun) return await printDryRun(environment, changes, spool, planned);
    const done = new Tally();
    done.addSkipsOf(planned);
    const total = planned.count(isAction);
    if (total > 0) {
      await changes.confirm(planned.lines('planned'));
      await write(environment, changes.cluster, spool, done, total);
    }
    if (changes.isJson) await writeJson(environment, { dryRun: false, ...done.asJson() });
    else for (const line of done.lines('done')) environment.stdout.write(`${line}\n`);
    if (done.count(isConflict) > 0) throw new EndedWith(exitCodes.conflict);
  } finally {
    await spool.close();
  }
};
