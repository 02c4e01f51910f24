/** Completes a gateway's options with defaults, and creates what all its connections share. */
import type { GatewayPort } from '../server/index.ts';
import { PrincipalLog } from './access/principal-log.ts';
import { LocalPrincipals, type Principals } from './quotas/principals.ts';
import { SocketCounts } from './sockets/socket-counts.ts';
import { RefusalLog } from './sockets/refusal-log.ts';
import {
  type GatewayLogger,
  type GatewayMetrics,
  type GatewayClock,
  systemClock,
  gatewayLimits,
  type GatewayLimits,
  type GatewayCoreOptions,
} from './settings.ts';

const silentLogger: GatewayLogger = { debug() {}, info() {}, warn() {}, error() {} };

const noMetrics: GatewayMetrics = { refused() {}, connectionClosed() {}, connectionRefused() {} };

export interface GatewaySetup {
  /** The gateway's interface to its server, not a TCP port. */
  readonly port: GatewayPort;
  /** The addresses that are announced to agents. If empty, those of the servers themselves. */
  readonly advertise: readonly string[];
  readonly auditsWrites: boolean;
  readonly limits: GatewayLimits;
  readonly clock: GatewayClock;
  readonly logger: GatewayLogger;
  readonly metrics: GatewayMetrics;
  /** Counts each principal's connections and memory, across the server's gateways. */
  readonly principals: Principals;
  readonly sockets: SocketCounts;
  readonly refusalLog: RefusalLog;
  readonly principalLog: PrincipalLog;
}

export const setupOf = (options: GatewayCoreOptions): GatewaySetup => {
  const limits = { ...gatewayLimits, ...options.limits };
  const { clock = systemClock, logger = silentLogger, metrics = noMetrics } = options;
  return {
    port: options.port,
    advertise: options.advertise ?? [],
    auditsWrites: options.auditsWrites ?? false,
    limits,
    clock,
    logger,
    metrics,
    principals: options.principals ?? new LocalPrincipals(),
    sockets: options.sockets ?? new SocketCounts(),
    refusalLog: new RefusalLog({ clock, limits, logger, metrics }),
    principalLog: new PrincipalLog({ clock, limits, logger }),
  };
};
