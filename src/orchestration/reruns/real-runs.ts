/**
 * Decides whether a change comes from a real Puppet run. The PuppetDB service brings the evidence from PuppetDB, and the orchestrator that
 * from the producer's relay. A change is real only if neither finds it to be a trial.
 */
import type { Source } from './records.ts';

interface RunEvidence {
  /** False for a catalog that no agent applies: that of a catalog diff, or the empty one that sends an agent to another environment. */
  readonly isForAgent: boolean;
  /** Undefined if nothing shows it. */
  readonly isNoop: boolean | undefined;
  readonly isInUsualEnvironment: boolean;
}

export type Trial = Pick<NonNullable<Source['trial']>, 'kind' | 'doubt'>;

/** Undefined for a real run. The stored format has only two kinds, so a doubt is stored as `noop`. */
export const trialFrom = ({ isForAgent, isNoop, isInUsualEnvironment }: RunEvidence): Trial | undefined => {
  if (!isForAgent) return { kind: 'noop', doubt: 'no_run' };
  if (isNoop === true) return { kind: 'noop' };
  if (!isInUsualEnvironment) return { kind: 'environment' };
  return isNoop === undefined ? { kind: 'noop', doubt: 'no_evidence' } : undefined;
};

/** Completes "the change comes from". */
export const trialText = ({ kind, doubt }: Trial): string => {
  if (doubt === 'no_evidence')
    return 'a run that may be a noop run, so it waits for a report: PuppetDB must store reports, or the fact clientnoop';
  const what = kind === 'noop' ? 'a noop run' : 'a run in another environment';
  return `${doubt === 'no_run' ? 'a catalog that no Puppet run has applied' : what}, so it waits for a regular run`;
};

/** A node's consecutive runs in one environment that is not its usual one. */
interface Away {
  readonly environment: string;
  readonly runs: number;
}

const runsToMove = 3;

export const awayAfterRun = (away: Away | undefined, environment: string): Away => ({
  environment,
  runs: 1 + (away?.environment === environment ? away.runs : 0),
});

/** Whether that environment has become the usual one. */
export const hasMoved = ({ runs }: Away): boolean => runs >= runsToMove;
