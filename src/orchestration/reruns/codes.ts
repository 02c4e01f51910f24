/**
 * The status for each detailed code, which the message at its use explains. A `waiting` node proceeds by itself. A `held` one needs a
 * person, a regular Puppet run or another change.
 */
export const statusOfCode = {
  current: 'current',
  running: 'running',
  due: 'waiting',
  recording: 'waiting',
  checking: 'waiting',
  busy: 'waiting',
  producer: 'waiting',
  delay: 'waiting',
  slowed: 'waiting',
  staged: 'waiting',
  queued: 'waiting',
  turn: 'held',
  plan: 'held',
  noop: 'held',
  cached: 'held',
  environment: 'held',
  unrecorded: 'held',
  unusable: 'held',
  unknown: 'held',
  crowded: 'held',
  loop: 'held',
  failed: 'held',
  bad_change: 'held',
  trial: 'held',
  producer_failed: 'held',
  mass_loss: 'held',
  inactive: 'held',
  paused: 'held',
  no_orders: 'held',
  offline: 'held',
  report: 'held',
} as const;

export interface CodedStatus {
  readonly status: (typeof statusOfCode)[keyof typeof statusOfCode];
  readonly code: keyof typeof statusOfCode;
}
