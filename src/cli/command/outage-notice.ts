/** Tells the user of a long-running command when what it shows may be outdated, and when that has ended. */
import { codeOf } from '../../lib/values/index.ts';
import type { FuturesClient } from './environment.ts';

/** How often to call the function that `outageReporter` returns. */
export const outageCheckMs = 500;
/** A shorter gap is a failover, and is not reported. */
const outageMs = 5_000;

/** `consequence` starts the warning. Each kind of error is reported once per outage. */
export const outageReporter = (
  client: Pick<FuturesClient, 'state'>,
  consequence: string,
  report: (text: string) => void,
): ((isCurrent: boolean) => void) => {
  const reportedCodes = new Set<unknown>();
  let downSinceMs: number | undefined;
  let error: Error | undefined;
  return (isCurrent) => {
    if (isCurrent) {
      if (reportedCodes.size > 0) report('the connection is back');
      reportedCodes.clear();
      [downSinceMs, error] = [undefined, undefined];
      return;
    }
    // The state has no error during an attempt to connect.
    error = client.state.lastError ?? error;
    downSinceMs ??= performance.now();
    if (performance.now() - downSinceMs < outageMs || reportedCodes.has(codeOf(error))) return;
    reportedCodes.add(codeOf(error));
    report(`${consequence}: ${error?.message ?? 'no server has sent the current values'}`);
  };
};
