/**
 * Keeps a client connected to one of the servers: finds a server, dials it, renews the token, notices silence, and moves to another server.
 *
 * Owns the sockets and the list of known servers. It knows nothing about sessions or subscriptions, which outlive a connection. May call
 * protocol and client/base. The decisions are pure functions in connection-state.ts and dialing.ts, and `Connection` carries them out.
 * Only proxy.ts uses the network, so the simulation runs the rest on its own sockets.
 */
export { fullJitter, reconnectBackoff, requestBackoff } from './backoff.ts';
export type { ConnectionState } from './connection-state.ts';
export { Connection } from './connection.ts';
export type { ConnectionOptions } from './connection.ts';
export { DialPacer } from './dial-pacer.ts';
export { endpointProblem } from './endpoints.ts';
export { KnownServers } from './known-servers.ts';
export type { ClientIdentity, Link } from './link.ts';
export { hostOf, openTunnel, proxyProblem, requestRoute, shownProxy } from './proxy.ts';
export { TokenRenewal } from './token-renewal.ts';
export { tokenProblem } from './tokens.ts';
export type { TokenSource } from './tokens.ts';
