/**
 * The link between a server and code on another thread that uses the gateway port: the agent gateways and the
 * orchestrator.
 *
 * Owns the messages between the threads: plain data and bytes, at most one message per direction per loop iteration.
 *
 * Guarantees:
 * - Everything arrives in the order sent.
 * - A response to a cancelled request never reaches a later request with the same number.
 */
export type { ThreadPort } from './channel.ts';
export { toGateway, toServer, type Item } from './items.ts';
export { RemoteGateway } from './remote-gateway.ts';
export { RemoteServer } from './remote-server.ts';
