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
