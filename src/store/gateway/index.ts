/**
 * The gateway: the part of a server that agents connect to. It accepts TLS connections and WebSockets, finds out who
 * an agent is, checks what it may ask for, passes its requests to the server, and sends it answers and changes.
 *
 * Owns every socket of an agent, and what is in flight on it. It talks to the server only through a port, with
 * batches of plain data, and knows nothing of Raft, the store or the disk. So it can run in a thread of its own.
 *
 * Promises:
 * - Nothing is parsed before TLS, identity and size limits have been checked.
 * - What reaches the server has been decoded, checked and authorised.
 * - Every request is answered exactly once, or its connection ends.
 * - An agent that does not read costs a bounded amount of memory. Its connection ends with the position to resume
 *   from.
 * - No connection can harm another one.
 */
export { createGateway, createGatewayBehind } from './gateway.ts';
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
export type { Identity } from './identity/identity.ts';
export { parsePolicyFile } from './access/policy-file.ts';
export { policyTrialProblem } from './access/policy-trial.ts';
export { gatewayLimits, revocationListThread } from './settings.ts';
export { fileReader, lookEveryMs } from './watched-files.ts';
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
