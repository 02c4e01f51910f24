/** Derives the outcome of a Puppet run from its report. The relay reads reports from disk, and the PuppetDB service from PuppetDB. */
import { changedInSpiteOfNoop, type OrderResult } from '../plans/model/index.ts';

type OutcomeWithCause = Pick<OrderResult, 'outcome' | 'cause'>;

export interface PuppetReport {
  readonly status: string;
  /** The run had a catalog, but stopped before it had applied all of it. */
  readonly isInterrupted: boolean;
  /** Puppet's `cached_catalog_status`: `not_used`, `on_failure` or `explicitly_requested`. */
  readonly cachedCatalogStatus: string;
  readonly environment: string | undefined;
  /** The whole run was set to noop, not only some resources. */
  readonly isNoop: boolean;
  readonly hasPendingChanges: boolean;
  /** The catalog had resources, and all of them were skipped. */
  readonly isAllSkipped: boolean;
  /** The resource events with this status, as messages that name their resources. */
  readonly events: (status: 'success' | 'failure' | 'noop') => readonly string[];
  /** The logged errors, as Puppet prints them after `Error: `. */
  readonly errors: readonly string[];
}

/** What the order asked for. */
interface OrderedRun {
  readonly noop?: boolean;
  readonly tags?: readonly string[];
  readonly environment?: string;
  /** The Puppet server was to compile the order's classes. */
  readonly isFromServer?: boolean;
}

const causeLengthMax = 600;

const moduleMissing =
  "the Puppet server does not support orders, so nothing was applied: install the futurestore module in this node's environment";

/** Part of the error with which the servers fail a wait to break a deadlock. */
const deadlockPhrase = 'these wait for each other';

/** How the Puppet agent reports a compile error. The group is the Puppet server's own message. */
const compileErrorPattern =
  /^Could not retrieve catalog from remote server: Error 500 on SERVER: (?:Server Error: )?(.+)/s;

export const reportOutcome = (report: PuppetReport, ordered: OrderedRun): OutcomeWithCause => {
  const failure = runFailure(report);
  if (failure !== undefined) return failure;
  const { environment, noop = false, tags = [] } = ordered;
  if (environment !== undefined && report.environment !== undefined && report.environment !== environment)
    return failed(`the Puppet run used the environment ${report.environment} instead of ${environment}`);
  // A run with `isFromServer` is limited to a tag that no resource has, and only our Puppet module lifts that limit.
  if (ordered.isFromServer === true && report.isAllSkipped) return failed(moduleMissing);
  return noop ? noopOutcome(report) : appliedOutcome(report, tags);
};

/** The outcome of a run that failed, or that applied only a cached catalog. Undefined for any other run. */
const runFailure = (report: PuppetReport): OutcomeWithCause | undefined => {
  const failedResources = summary(report.events('failure'));
  const errors = relevantErrors(report.errors);
  if (report.cachedCatalogStatus === 'explicitly_requested')
    return failed(
      'the Puppet agent is set to use_cached_catalog, and applied its cached catalog',
      failedResources,
    );
  if (report.cachedCatalogStatus !== 'not_used')
    return failed(
      'the Puppet agent got no new catalog, and applied its cached one',
      summary(errors.slice(0, 1)),
      failedResources,
    );
  const reason = failedResources ?? summary(errors) ?? 'Puppet reported no reason';
  if (report.isInterrupted) return failed(`the Puppet run did not complete: ${reason}`);
  if (report.status !== 'changed' && report.status !== 'unchanged') return failed(reason);
  // This failure does not affect the report's status.
  const postrun = errors.find((error) => error.startsWith('Could not run command from postrun_command'));
  if (postrun !== undefined) return failed(shortCause(postrun));
  return undefined;
};

/** For a run that failed without a report. */
export const errorOutcome = (errors: readonly string[], fallbackCause: string): OutcomeWithCause =>
  failed(summary(relevantErrors(errors)) ?? fallbackCause);

/** Even in a noop run, Puppet changes resources that have `noop => false`. */
const noopOutcome = (report: PuppetReport): OutcomeWithCause => {
  const hasChanged = report.status === 'changed';
  if (!hasChanged && !report.hasPendingChanges) return { outcome: 'unchanged' };
  const causes: string[] = [];
  if (hasChanged) causes.push(withDetails(changedInSpiteOfNoop, summary(report.events('success'))));
  if (report.hasPendingChanges) causes.push(withDetails('would change', summary(report.events('noop'))));
  return { outcome: 'changed', cause: causes.join('; ') };
};

/** For an order without noop. Pending changes are a failure, because a plan may continue only if all changes were applied. */
const appliedOutcome = (report: PuppetReport, tags: readonly string[]): OutcomeWithCause => {
  if (report.hasPendingChanges) {
    const what = report.isNoop ? 'Puppet is set to noop on this node' : 'a resource is set to noop';
    return failed(`${what}, so these changes were not applied`, summary(report.events('noop')));
  }
  if (!report.isAllSkipped) return { outcome: report.status === 'changed' ? 'changed' : 'unchanged' };
  if (tags.length > 0)
    return { outcome: 'unchanged', cause: `nothing on this node has the tag ${tags.join(' or ')}` };
  return failed("Puppet skipped every resource: see `tags` in the node's puppet.conf");
};

/** The outcome `failed`, or `stuck` if the cause is a deadlock. */
const failed = (cause: string, ...details: readonly (string | undefined)[]): OutcomeWithCause => {
  const fullCause = withDetails(cause, ...details);
  return { outcome: fullCause.includes(deadlockPhrase) ? 'stuck' : 'failed', cause: fullCause };
};

const withDetails = (sentence: string, ...details: readonly (string | undefined)[]): string => {
  const presentDetails = details.filter((detail) => detail !== undefined);
  return presentDetails.length === 0 ? sentence : `${sentence}: ${presentDetails.join('; ')}`;
};

/** One line of limited length. */
export const shortCause = (text: string): string => {
  const line = text.trim().replaceAll(/\s*\n\s*/g, ' ');
  return line.length <= causeLengthMax ? line : `${line.slice(0, causeLengthMax - 1)}…`;
};

/** The first message, and the number of others. */
const summary = ([first, ...others]: readonly string[]): string | undefined =>
  first === undefined
    ? undefined
    : shortCause(first) + (others.length > 0 ? ` (and ${others.length} more)` : '');

/** The errors that explain why a run failed. */
const relevantErrors = (errors: readonly string[]): readonly string[] => {
  // Facter's errors never fail a run, and many can precede the error that did.
  const withoutFacter = errors.filter((line) => !line.startsWith('Facter: '));
  const relevant = withoutFacter.length > 0 ? withoutFacter : errors;
  const compileError = compileErrorPattern.exec(relevant[0] ?? '')?.[1];
  if (compileError === undefined) return relevant;
  // The agent's further errors only follow from the missing catalog.
  return [`the Puppet server failed to compile the catalog: ${compileError.replace(/ on node \S+$/, '')}`];
};
