/** Has a file of its own, because a command that goes through the relay does not need the rest of the client library. */
export { relayOfProfile } from '../client/index.ts';
