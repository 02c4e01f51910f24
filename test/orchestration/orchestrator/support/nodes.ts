/** Nodes that carry out their orders, over one connection of an agent. */
import { orderResultKey, parsePlanOrOrderKey } from '../../../../src/protocol/keys/index.ts';
import { writeOrderResult } from '../../../../src/orchestration/plans/records/index.ts';
import type { OrderResult } from '../../../../src/orchestration/plans/model/index.ts';
import type { Future, Operation } from '../../../../src/protocol/index.ts';
import { resolveOperation, type Agent } from '../../../store/server/support/server-cluster.ts';

export const declareOperation = (key: string, tied = false): Operation => ({
  kind: 'declare',
  key,
  preconditions: {},
  renew: false,
  tied,
});

/** Called for each order without a result. Undefined: the node does not begin. */
export type Behaviour = (node: string, order: string) => OrderResult | 'works' | undefined;

export class Nodes {
  /** Everything below `plans/` and all orders, by key. */
  readonly futures = new Map<string, Future>();
  /** All orders in the order in which they were given, as NODE/ORDER. */
  readonly orders: string[] = [];
  readonly #agent: Agent;
  #read = 0;
  behave: Behaviour = () => ({ outcome: 'changed', runs: [] });

  constructor(agent: Agent) {
    this.#agent = agent;
    agent.send({
      kind: 'subscribe',
      patterns: ['plans/**', 'nodes/*/orders/**'],
      start: { kind: 'present_state' },
    });
  }

  /** Takes in what has arrived, and lets the nodes do something about it. */
  work(): void {
    for (const { changes } of this.#agent.pushes.slice(this.#read))
      for (const { change } of changes) {
        if (change.kind === 'deleted') this.futures.delete(change.key);
        else {
          if (!this.futures.has(change.key) && parsePlanOrOrderKey(change.key)?.kind === 'order')
            this.orders.push(shortOf(change.key));
          this.futures.set(change.key, change.future);
        }
      }
    this.#read = this.#agent.pushes.length;
    const operations = [...this.futures.keys()].flatMap((key) => this.#act(key));
    for (let at = 0; at < operations.length; at += 200) this.#agent.write(operations.slice(at, at + 200));
  }

  #act(key: string): readonly Operation[] {
    if (parsePlanOrOrderKey(key)?.kind !== 'order') return [];
    const result = orderResultKey(key);
    const known = this.futures.get(result);
    if (known !== undefined && known.state !== 'pending') return [];
    const [node = '', order = ''] = shortOf(key).split('/');
    const done = this.behave(node, order);
    if (done === undefined) return [];
    if (done === 'works') return known === undefined ? [declareOperation(result)] : [];
    return [resolveOperation(result, new TextDecoder().decode(writeOrderResult(done)))];
  }
}

const shortOf = (key: string): string => {
  const [, node = '', , , order = ''] = key.split('/');
  return `${node}/${order}`;
};
