/**
 * The link between a server and something in another thread that speaks with it as a gateway does: the gateways of agents, and the
 * orchestrator.
 *
 * Owns the messages between the threads: plain data and bytes, at most one message in each direction and turn.
 *
 * Promises:
 * - Everything arrives in the order in which it was sent.
 * - What the server says of a cancelled request never reaches a later request with the same number.
 */
export type { ThreadPort } from './channel.ts';
export { toGateway, toServer, type Item } from './items.ts';
export { RemoteGateway } from './remote-gateway.ts';
export { RemoteServer } from './remote-server.ts';
