/** Tells the user of a long-running command when what it shows may be outdated, and when that has ended. */
import type { FuturesClient } from './environment.ts';

/** How often to call the function that `outageReporter` returns. */
export const outageCheckMs = 500;
/** A shorter gap is a failover, and is not reported. */
const outageMs = 5_000;

/** The same for all servers and attempts. The code would not do: an expired token has that of any lost connection. */
const reasonOf = (error: Error | undefined): string => error?.message.replaceAll(/wss:\S+|\d+/g, '') ?? '';

/** `consequence` starts the warning. Each kind of error is reported once per outage. */
export const outageReporter = (
  client: Pick<FuturesClient, 'state'>,
  consequence: string,
  report: (text: string) => void,
): ((isCurrent: boolean) => void) => {
  const reportedReasons = new Set<string>();
  let downSinceMs: number | undefined;
  let error: Error | undefined;
  return (isCurrent) => {
    if (isCurrent) {
      if (reportedReasons.size > 0) report('the connection is back');
      reportedReasons.clear();
      [downSinceMs, error] = [undefined, undefined];
      return;
    }
    // The state has no error during an attempt to connect.
    error = client.state.lastError ?? error;
    downSinceMs ??= performance.now();
    if (performance.now() - downSinceMs < outageMs || reportedReasons.has(reasonOf(error))) return;
    reportedReasons.add(reasonOf(error));
    report(`${consequence}: ${error?.message ?? 'no server has sent the current values'}`);
  };
};
