/** Rules broken in src/client: the library of agents. */
import type { Mutation } from '../mutation.ts';

export const clientMutations: readonly Mutation[] = [
  {
    name: 'new-number-for-each-try',
    rule: 'A write that is sent again keeps its sequence number.',
    file: 'client/outbox.ts',
    find: 'if (pending.sequence === 0) {',
    replace: 'if (pending.sequence >= 0) {',
    quick: true,
    likelySeed: 8,
  },
  {
    name: 'resume-from-the-start',
    rule: 'A resumed subscription continues at its last position, not at its first.',
    file: 'client/subscription.ts',
    find: "position === undefined ? this.#start : { kind: 'after', position };",
    replace: 'position === undefined ? this.#start : this.#start;',
    quick: true,
  },
  {
    name: 'position-behind-what-was-taken',
    rule: 'A resume token never skips an event that the reader has not received.',
    file: 'client/change-buffer.ts',
    find: 'const revision = first === undefined ? received.revision : first.change.revision - 1;',
    replace: 'const { revision } = received;',
    likelySeed: 9,
  },
  {
    name: 'sent-again-in-a-new-session',
    rule: 'A write whose session is lost is not sent again, because it may have happened.',
    file: 'client/session-recovery.ts',
    find: 'const sent = this.#parts.outbox.unansweredWrites;',
    replace: 'const sent = this.#parts.outbox.unansweredWrites.slice(0, 0);',
    needs: ['lost-sessions'],
  },
  {
    name: 'write-before-its-session',
    rule: 'No write is sent before its session is known to be open.',
    file: 'client/session.ts',
    find: "return this.#state.kind === 'attached';",
    replace: "return this.#state.kind === 'attached' || this.#state.kind === 'opening';",
    needs: ['lost-session-opening'],
    likelySeed: 86,
  },
  {
    name: 'no-way-back',
    rule: 'A client that is asked to leave, and finds no other server, reconnects to the same one before it is closed.',
    file: 'client/dialing.ts',
    find: 'if (leaving?.here && isLastOfRound',
    replace: 'if (attempt < 0 && leaving?.here && isLastOfRound',
    needs: ['oneServerEach'],
  },
];
