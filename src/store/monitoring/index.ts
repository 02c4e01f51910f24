/**
 * What operators watch: the metrics of a server, and the HTTP server on the port `admin.listen`, with /livez, /readyz and
 * /metrics.
 *
 * Owns its port and the names of the metrics. Other rooms report what they measure through interfaces of their own,
 * and what is shown here is passed in as functions. Promises to change nothing, and never to show a value, nor more of a key than
 * the name of a plan, a schedule or a turn.
 */
export { createMetrics } from './metrics.ts';
export type { AddedGauge, Metrics } from './metrics.ts';
export { createAdminServer } from './admin-server.ts';
export type { AdminActions, AdminServer } from './admin-server.ts';
export type { ObservedHost } from './host-gauges.ts';
