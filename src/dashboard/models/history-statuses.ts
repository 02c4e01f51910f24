/** The statuses of runs, as they are stored and as pages show them. */

/** The statuses in a console's history, by which its page can filter. */
export const historyStatuses = [
  'running',
  'ok',
  'failed',
  'timed_out',
  'cancelled',
  /** The run was deleted, and this console never saw its end. */
  'unknown',
  // These three are about a published plan, and have no run.
  'denied',
  'published',
  'withdrawn',
] as const;

const statusTexts = new Map([
  ['timed_out', 'timed out'],
  ['done_earlier', 'done earlier'],
]);

/** A stored status in words. Any other text stays as it is, because it can contain a name. */
export const statusText = (status: string): string => statusTexts.get(status) ?? status;
