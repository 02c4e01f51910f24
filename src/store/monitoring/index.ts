/**
 * A server's metrics, and the HTTP server on `admin.listen` with /livez, /readyz and /metrics.
 *
 * Owns that port and the metric names. Other modules report measurements through their own interfaces, and pass in what
 * is shown as functions.
 *
 * Guarantees: monitoring changes nothing, and exposes no values and no part of a key except the name of a plan,
 * schedule or turn.
 */
export { createMetrics } from './metrics.ts';
export type { AddedGauge, Metrics } from './metrics.ts';
export { createAdminServer } from './admin-server.ts';
export type { AdminActions, AdminServer } from './admin-server.ts';
export type { ObservedHost } from './host-gauges.ts';
