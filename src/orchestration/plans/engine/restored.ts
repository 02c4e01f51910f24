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

/** The results of earlier releases show it only by this cause. */
const earlierCausePrefix = 'cancelled by a restore: ';

export const wasCancelledByRestore = ({ isRestored, cause = '' }: PlanResult): boolean =>
  isRestored === true || cause.startsWith(earlierCausePrefix);
