/** Determines the outcome of a Puppet run from its report, exit code and output. */
import { changedInSpiteOfNoop } from '../../orchestration/plans/index.ts';
import type { OrderResult } from '../../orchestration/plans/index.ts';
import { puppetErrorsIn } from '../../orchestration/work/index.ts';
import { anotherRun } from './catalog-lock.ts';
import { readReport } from './puppet-report.ts';
import type { PuppetReport } from './puppet-report.ts';
import type { PuppetRun } from './task.ts';

export type Ending = Pick<OrderResult, 'outcome' | 'cause'>;

export interface PuppetEnding {
  readonly ordered: Pick<PuppetRun, 'exitCodeTells' | 'noop' | 'tags' | 'environment' | 'isFromServer'>;
  /** Null if a signal has ended it. */
  readonly exitCode: number | null;
  /** The report as YAML. There is none if Puppet didn't get as far as to ask for a catalog. */
  readonly report: string | undefined;
  readonly output: string;
}

/** Of a run that came to its end: with nothing to do, changes, failures, or both. */
const exitCodesOfRuns: ReadonlySet<number | null> = new Set([0, 2, 4, 6]);

const causeLengthMax = 600;

export const puppetOutcome = (ending: PuppetEnding): Ending => {
  const { ordered, exitCode, output } = ending;
  const hasEnded = !ordered.exitCodeTells || exitCodesOfRuns.has(exitCode);
  const skipped = hasEnded ? undefined : notBegun(output);
  if (skipped !== undefined) return { outcome: 'skipped', cause: skipped };
  const report = ending.report === undefined ? undefined : readReport(ending.report);
  if (report === undefined) return withoutReport(ending);
  const failure = listed(report.events('failure'));
  const errors = errorsIn(output);
  if (report.usedOldCatalog)
    return failed(
      'the Puppet agent got no new catalog, and applied its cached one',
      listed(errors.slice(0, 1)),
      failure,
    );
  const reason = failure ?? listed(errors) ?? 'Puppet reported no reason';
  if (!report.isCompleted && report.hasResources) return failed(`the Puppet run did not complete: ${reason}`);
  if (!hasEnded || report.status === 'failed') return failed(reason);
  // It comes after the report, and the exit code of a given catalog tells nothing.
  const afterwards = errors.find((error) => error.startsWith('Could not run command from postrun_command'));
  if (afterwards !== undefined) return failed(shortened(afterwards));
  const { environment, noop, tags = [] } = ordered;
  if (environment !== undefined && report.environment !== undefined && report.environment !== environment)
    return failed(`the Puppet run used the environment ${report.environment} instead of ${environment}`);
  if (ending.ordered.isFromServer === true && report.isAllSkipped) return failed(noModule);
  return noop ? asked(report) : done(report, tags);
};

const noModule =
  "the Puppet server does not support orders, so nothing was applied: install the futurestore module in this node's environment";

/** Of an order that only asks what would change. Puppet nevertheless changes a resource with `noop => false`. */
const asked = (report: PuppetReport): Ending => {
  const hasChanged = report.status === 'changed';
  if (!hasChanged && !report.hasPendingChanges) return { outcome: 'unchanged' };
  const causes = [
    ...(hasChanged ? [withDetails(changedInSpiteOfNoop, listed(report.events('success')))] : []),
    ...(report.hasPendingChanges ? [withDetails('would change', listed(report.events('noop')))] : []),
  ];
  return { outcome: 'changed', cause: causes.join('; ') };
};

/** Plans go on only if everything was done. */
const done = (report: PuppetReport, tags: readonly string[]): Ending => {
  if (report.hasPendingChanges) {
    const what = report.isNoop ? 'Puppet is set to noop on this node' : 'a resource is set to noop';
    return failed(`${what}, so these changes were not applied`, listed(report.events('noop')));
  }
  if (!report.isAllSkipped) return { outcome: report.status === 'changed' ? 'changed' : 'unchanged' };
  if (tags.length > 0)
    return { outcome: 'unchanged', cause: `nothing on this node has the tag ${tags.join(' or ')}` };
  return failed("Puppet skipped every resource: see `tags` in the node's puppet.conf");
};

/** Why the agent has not begun. */
const notBegun = (output: string): string | undefined => {
  const words = /administratively disabled \(Reason: '([^]*?)'\);$/m.exec(output)?.[1];
  if (words !== undefined) return disabled(words);
  const hasWaited = output.includes('Another puppet instance is already running');
  return hasWaited && !output.includes('Using environment') ? anotherRun : undefined;
};

/** `words`: the administrator's. */
export const disabled = (words: string): string => `Puppet is disabled on this node: ${shortened(words)}`;

const withoutReport = ({ exitCode, output, ordered: { exitCodeTells, noop } }: PuppetEnding): Ending => {
  // With noop, these exit codes say nothing about what would change.
  if (exitCodeTells && !noop && exitCode === 0) return { outcome: 'unchanged' };
  if (exitCodeTells && !noop && exitCode === 2) return { outcome: 'changed' };
  const how = exitCode === null ? 'was killed' : `exited with code ${exitCode}`;
  return failed(listed(errorsIn(output)) ?? `Puppet ${how} and wrote no report`);
};

/** The servers have ended a wait, because it and others waited for each other. */
const failed = (cause: string, ...details: readonly (string | undefined)[]): Ending => {
  const whole = withDetails(cause, ...details);
  return { outcome: whole.includes('these wait for each other') ? 'stuck' : 'failed', cause: whole };
};

const withDetails = (sentence: string, ...details: readonly (string | undefined)[]): string => {
  const known = details.filter((detail) => detail !== undefined);
  return known.length === 0 ? sentence : `${sentence}: ${known.join('; ')}`;
};

/** On one line, and not too long. */
const shortened = (text: string): string => {
  const line = text.trim().replaceAll(/\s*\n\s*/g, ' ');
  return line.length <= causeLengthMax ? line : `${line.slice(0, causeLengthMax - 1)}…`;
};

/** The first one, and how many there are. */
const listed = ([first, ...others]: readonly string[]): string | undefined =>
  first === undefined
    ? undefined
    : shortened(first) + (others.length > 0 ? ` (and ${others.length} more)` : '');

/** Facter's errors fail no run, and there can be many of them before the one that did. */
const errorsIn = (output: string): readonly string[] => {
  const errors = puppetErrorsIn(output);
  const others = errors.filter((line) => !line.startsWith('Facter: '));
  const [first, ...more] = others.length > 0 ? others : errors;
  const refusal =
    /^Could not retrieve catalog from remote server: Error 500 on SERVER: (?:Server Error: )?(.+)/;
  if (first === undefined) return [];
  const reason = refusal.exec(first)?.[1];
  // What the agent adds follows from it: without a catalog there is nothing to apply.
  return reason === undefined
    ? [first, ...more]
    : [`the Puppet server failed to compile the catalog: ${reason.replace(/ on node \S+$/, '')}`];
};
