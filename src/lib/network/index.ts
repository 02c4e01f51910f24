/** Keeps connections working where the defaults of Node.js and ws give up: name lookups that are slow, and pongs that cannot be sent yet. */
export { sharedLookup } from './lookup.ts';
export { answerPings } from './pongs.ts';
