/**
 * A run that was in progress in a snapshot, and that the restore has cancelled. The original cluster went on with it:
 *
 *     the snapshot is saved      db1 is out of service, and is being migrated
 *     the run continues          db1 is put back in service
 *     the cluster is restored    it still says that db1 is out of service
 *
 * So the steps of such a result only show where the run stood. A resumed run takes none of them for done.
 */
import type { PlanResult } from '../plan.ts';
import type { RunFacts } from './facts.ts';
import { cancelledResult } from './result.ts';

/** Nothing advances during a restore, so this result is already the final record of the cancellation. */
export const restoredResult = (facts: RunFacts, atMs: number): PlanResult => ({
  ...cancelledResult(facts, 'cancelled by a restore: the nodes may have done more than is shown'),
  cancelledAtMs: atMs,
  isRestored: true,
});

/** The results of earlier releases have only this cause to show it. */
const earlierCausePrefix = 'cancelled by a restore: ';

export const wasCancelledByRestore = ({ isRestored, cause = '' }: PlanResult): boolean =>
  isRestored === true || cause.startsWith(earlierCausePrefix);
