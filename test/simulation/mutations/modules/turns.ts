/** Rules of turns. */
import type { Mutation } from '../mutation.ts';

const steps = 'protocol/waiting/turn-steps.ts';

export const turnMutations: readonly Mutation[] = [
  {
    name: 'one-turn-too-many',
    rule: 'Never more nodes have a turn than may have it.',
    file: 'orchestration/waits/turns.ts',
    find: 'if (before >= atMost) break;',
    replace: 'if (before > atMost) break;',
    needs: ['turnNodes'],
  },
  {
    name: 'turn-reclaimed-after-its-start',
    rule: 'A node that was killed in its turn still has it.',
    file: steps,
    find: "return phase !== undefined && phase !== 'started' &&",
    replace: 'return phase !== undefined &&',
    quick: true,
    needs: ['turnNodes'],
  },
  {
    name: 'turn-of-another-program-adopted',
    rule: 'No program takes the grant of another one for its own.',
    file: steps,
    find: 'holder?.id === program.id && atWork !== undefined',
    replace: 'holder !== undefined && atWork !== undefined',
    relays: true,
  },
  {
    name: 'program-releases-grant-of-plan',
    rule: 'Only a plan releases its own grant.',
    file: steps,
    find: 'withdraw(own, !isPlanGrant(granted), hasWorked)',
    replace: 'withdraw(own, true, hasWorked)',
    relays: true,
  },
  {
    name: 'waiter-forgotten',
    rule: 'A waiter that has lost its place asks again.',
    file: steps,
    find: "if (granted.state === 'pending' && atWork.state === 'pending')",
    replace: 'if (granted.generation > 0)',
    relays: 'missed-turns',
  },
  {
    name: 'turn-ends-before-its-processes',
    rule: 'A turn is in use as long as a process of its holder is running.',
    file: 'orchestration/processes/turn-processes.ts',
    find: '.some((id) => this.#isAlive(id));',
    replace: '.some((id) => !this.#isAlive(id));',
    relays: true,
  },
  {
    name: 'turn-ignores-descendants',
    rule: 'A turn is in use as long as a child of its killed holder is running.',
    file: 'orchestration/processes/descendants.ts',
    find: 'one.root === root.pid && table.isAlive(one)',
    replace: 'one.root < 0',
    relays: 'leftover-work',
  },
  {
    name: 'turn-ignores-leftover-orders',
    rule: 'No program takes over a kept turn while a cancelled or lost order is still running.',
    file: 'orchestration/processes/running-orders.ts',
    find: "results[at]?.state !== 'pending'",
    replace: 'at > results.length',
    relays: 'leftover-work',
    likelySeed: 2,
  },
  {
    name: 'turn-of-a-ghost',
    rule: 'A holder that has exited holds up nobody, also if its relay has lost its state directory.',
    file: 'relay/turns/turns.ts',
    find: 'void this.#adoptForgotten();',
    replace: '',
    needs: ['lose_directory'],
    relays: true,
  },
];
