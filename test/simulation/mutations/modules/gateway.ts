/** Rules broken in src/store/gateway: the connections of agents. */
import type { Mutation } from '../mutation.ts';

export const gatewayMutations: readonly Mutation[] = [
  {
    name: 'room-not-given-back',
    rule: 'Once a socket has sent data, there is room for more pushes.',
    file: 'store/gateway/connection/outbox.ts',
    find: 'this.#owner.pushesTaken(bytes);',
    replace: '',
    needs: ['answerBufferedBytesMax'],
  },
  {
    name: 'ended-connection-not-told',
    rule: 'When a connection ends, the server is told which session it leaves behind.',
    file: 'store/gateway/connection/connection.ts',
    find: "{ kind: 'closed', connection: this.id, session: this.#requests.sessionToDetach }",
    replace: "{ kind: 'closed', connection: this.id, session: undefined }",
    needs: ['kill_agent'],
    likelySeed: 20,
  },
  {
    name: 'answers-forgotten-too-early',
    rule: 'An answer is forgotten only after the client has confirmed it.',
    file: 'store/gateway/connection/requests.ts',
    find: 'sequence, answeredBelow, operations } as const;',
    replace: 'sequence, answeredBelow: Math.max(answeredBelow, sequence), operations } as const;',
    needs: ['answers-after-restart'],
  },
  {
    name: 'older-connection-stays',
    rule: 'If a principal may have only one connection, a newer one at another server ends the older one.',
    file: 'store/gateway/quotas/sole-connections.ts',
    find: "if (status.session === session) return 'stays';",
    replace: "return 'stays';",
    needs: ['copy_agent'],
    likelySeed: 35,
  },
  {
    name: 'nobody-asked-to-go',
    rule: 'An agent whose connection has reached the maximum age is asked to leave before the connection is closed.',
    file: 'store/gateway/balancing/connection-ages.ts',
    find: 'connection.goaway(this.#graceMs, reason, { here: true });',
    replace: '',
    needs: ['connectionMaxAgeMs'],
  },
];
