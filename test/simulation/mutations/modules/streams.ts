import type { Mutation } from '../mutation.ts';

export const streamMutations: readonly Mutation[] = [
  {
    name: 'resumed-stream-repeats-bytes',
    rule: 'A resumed stream delivers each byte once.',
    file: 'client/streams/opened-stream.ts',
    find: 'this.#unread.clear();\n    this.#receivedOffset = this.#readOffset;',
    replace: 'this.#receivedOffset = this.#readOffset;',
    needs: ['hasTransfers'],
  },
  {
    name: 'input-forgotten-once-sent',
    rule: 'The opener keeps its input until the node has consumed it.',
    file: 'client/streams/opened-stream.ts',
    find: 'if (unacknowledged.length === 0) this.#forgetInput(attempt.sentOffset);',
    replace: 'this.#forgetInput(attempt.sentOffset);',
    quick: true,
    needs: ['hasTransfers'],
  },
  {
    name: 'stream-outlives-its-policy',
    rule: 'A reduced policy ends open streams.',
    file: 'store/gateway/connection/connection.ts',
    find: 'if (!this.ended) this.#streams?.updateScope(scope);',
    replace: '',
    quick: true,
    needs: ['hasTransfers'],
  },
  {
    name: 'lost-end-of-stream-untold',
    rule: 'If one end of a stream loses its connection, the other end is told.',
    file: 'store/server/requests/gateways.ts',
    find: 'streams.connectionClosed(gateway, connection);',
    replace: '',
    quick: true,
    needs: ['hasTransfers'],
  },
];
