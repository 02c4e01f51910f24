/** Rules broken in src/store/peers: the messages between servers, as bytes. */
import type { Mutation } from '../mutation.ts';

export const peersMutations: readonly Mutation[] = [
  {
    name: 'refused-read-is-a-read',
    rule: 'A leader that refuses a forwarded read does not answer it with index 0.',
    file: 'store/peers/raft-messages.ts',
    find: 'index: refused ? undefined : index,',
    replace: 'index,',
    needs: ['encodesPeers', 'lost-handover'],
    likelySeed: 524,
  },
  {
    name: 'entries-take-the-term-before',
    rule: 'An entry arrives with the term that it was sent with.',
    file: 'store/peers/raft-messages.ts',
    find: 'term: asTerm(term),\n      index',
    replace: 'term: asTerm(body.previousTerm),\n      index',
    quick: true,
    needs: ['encodesPeers'],
  },
  {
    name: 'forwarded-commands-without-a-term',
    rule: 'Forwarded commands carry the term in which their sender knows the receiver as the leader.',
    file: 'store/peers/peer-codec.ts',
    find: 'forward,\n  forwardTerm: asWhole(forwardTerm),',
    replace: 'forward,\n  forwardTerm: 0,',
    needs: ['encodesPeers'],
  },
];
