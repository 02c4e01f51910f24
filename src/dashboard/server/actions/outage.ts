/** Makes an action that fails in an outage say whether it may have taken effect. */
import { FuturestoreError, type Client, type ErrorCode } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';

const leaderTimeoutMs = 10_000;

/** With these, the servers have not refused the action: their answer is missing. */
const unansweredCodes: ReadonlySet<ErrorCode> = new Set([
  'TIMED_OUT',
  'UNAVAILABLE',
  'OUTCOME_UNKNOWN',
  'CONNECTION_CLOSED',
]);

const explained = (error: unknown, text: string): FuturestoreError =>
  new FuturestoreError(
    error instanceof FuturestoreError ? error.code : 'UNAVAILABLE',
    `${text} Cause: ${errorMessage(error)}`,
    { cause: error },
  );

/** Starts the action only if a leader answers, so that one during a known outage certainly has no effect, now or later. */
export const whileLeaderAnswers = async <Outcome>(
  client: Pick<Client, 'clock'>,
  action: () => Promise<Outcome>,
): Promise<Outcome> => {
  await client.clock({ timeoutMs: leaderTimeoutMs }).catch((error: unknown) => {
    throw explained(error, 'Nothing was done, because no leader answers.');
  });
  return action().catch((error: unknown) => {
    if (!(error instanceof FuturestoreError) || !unansweredCodes.has(error.code)) throw error;
    throw explained(
      error,
      'The action may have taken effect, but was not confirmed. Check before you retry.',
    );
  });
};
