/** Runs in place of the reruns job while reruns are off, and fails the plan steps that would wait for them until their timeout. */
import type { Change, Future } from '../../../protocol/index.ts';
import { parsePlanKey, planResultKey, planRunKey, questionKey } from '../../../protocol/keys/index.ts';
import { readRerunWait, rerunWaitWrite } from '../../plans/engine/index.ts';
import { sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { actorOf } from '../runtime/rights.ts';

const retryMs = 500;
const detail = 'reruns are off: set futurestore::reruns in Hiera to turn them on';

function* failIfWaiting({ store }: JobContext, stored: Future): Coroutine {
  const wait = readRerunWait(stored);
  const address = parsePlanKey(stored.key);
  if (wait === undefined || wait.outcome !== undefined || address === undefined) return;
  const run = yield* store.get(planRunKey(address.plan, address.run));
  const result = yield* store.get(planResultKey(address.plan, address.run));
  if (run === undefined || result?.state !== 'pending') return;
  const operation = rerunWaitWrite(stored.key, stored, { ...wait, outcome: 'failed', detail });
  while ((yield* store.write(actorOf(run), [operation])).kind === 'transient') yield* sleep(retryMs);
}

export const rerunsOffJob = (context: JobContext): Job => ({
  patterns: [questionKey('*', '*', '*')],
  changed: (changes: readonly Change[]) => {
    for (const future of changes.map(futureAfter))
      if (future !== undefined) context.driver.spawn(failIfWaiting(context, future));
  },
});
