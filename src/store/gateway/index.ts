/**
 * The gateway serves agents. It accepts TLS and WebSocket connections, authenticates and authorises agents, passes
 * their requests to the server, and sends them responses and changes.
 *
 * Owns the agents' sockets and everything in flight on them. It exchanges batches of plain data with the server through
 * a port, and knows nothing about Raft, the state or the disk, so it can run on its own thread.
 *
 * Guarantees:
 * - Nothing is parsed before TLS, identity and size limits have been checked.
 * - Everything that reaches the server has been decoded, validated and authorised.
 * - Every request gets exactly one response, unless its connection closes.
 * - A stalled agent uses bounded memory. Its connection is closed with the position to resume from.
 * - No connection can harm another.
 */
export { createGateway, createGatewayWithListener } from './gateway.ts';
export type { AgentGateway, LocalGateway } from './gateway.ts';
export type {
  AgentStream,
  AgentWebSocket,
  AcceptedSocket,
  CertificateAndKey,
  AgentListener,
  CreateListener,
} from './sockets/listener.ts';
export { checkRealms } from './identity/identity.ts';
export type { GatewayCredentials } from './identity/credentials-in-use.ts';
export type { Identity } from './identity/identity.ts';
export { parsePolicyFile } from './access/policy-file.ts';
export { policyTrialProblem } from './access/policy-trial.ts';
export { admitAdministrator } from './access/restored-access.ts';
export type { AdmittedAdministrator, NewCluster } from './access/restored-access.ts';
export { gatewayLimits } from './settings.ts';
export { fileReader, filePollMs } from './watched-files.ts';
export type { FileReader } from './watched-files.ts';
export { createGatewayThreads, defaultGatewayThreads } from './workers/gateway-threads.ts';
export type { GatewayThreadsOptions, ThreadMetrics } from './workers/gateway-threads.ts';
export { runGatewayThread } from './workers/thread.ts';
export type { GatewayThreadData } from './workers/thread.ts';
export type {
  GatewayClock,
  GatewayCoreOptions,
  GatewayLimits,
  GatewayMetrics,
  GatewayOptions,
} from './settings.ts';
