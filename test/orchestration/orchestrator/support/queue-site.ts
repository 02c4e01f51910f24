/** A site for several runs of one plan, with the real operations and orchestrator. */
import { expect } from 'vitest';
import {
  cancelRun,
  resumeRun,
  runStatus,
  startPlan,
} from '../../../../src/orchestration/operations/index.ts';
import type { RunAddress } from '../../../../src/orchestration/operations/index.ts';
import { approvalKey, orderResultKey, parsePlanOrOrderKey } from '../../../../src/protocol/keys/index.ts';
import { confirmationWrite } from '../../../../src/orchestration/plans/model/index.ts';
import { writeOrderResult } from '../../../../src/orchestration/plans/records/index.ts';
import { resolveOperation } from '../../../store/server/support/server-cluster.ts';
import { textOf } from './plan-cluster.ts';
import { PublishingCluster } from './publishing.ts';

export const one = `parameters: { node: { type: String } }
steps:
  - { name: drain, command: drain, repeat_on_resume: false, targets: $node }
  - { name: enable, command: enable, targets: $node }`;
const header = 'lockstep: true\nparameters: { nodes: { type: TargetSpec, default: "web*" } }\n';
export const loop = '{ name: web, plan: one, for_each: { node: $nodes } }';
export const limited = (name: string, more = ''): string =>
  `{ name: ${name}, command: ${name}, targets: $nodes, concurrency: 1, wait_for_all: true, repeat_on_resume: false${more} }`;
export const plain = (name: string, node: string): string =>
  `{ name: ${name}, command: ${name}, targets: ${node}, repeat_on_resume: false }`;
export const cleanup = (node: string): string =>
  `{ name: clear, command: clear, targets: ${node}, always: true }`;
export const ask = '{ name: ask, approve: Go? }';
export const planOf = (...steps: readonly string[]): string => `${header}steps: [${steps.join(', ')}]`;

/** Nodes start their orders, and finish them when the test says so. */
export class Site {
  readonly cluster: PublishingCluster;
  readonly #texts: Readonly<Record<string, string>>;

  private constructor(cluster: PublishingCluster, texts: Readonly<Record<string, string>>) {
    this.cluster = cluster;
    this.#texts = texts;
  }

  static async begin(deploy: string, servers = 1, subPlan = one): Promise<Site> {
    const cluster = await PublishingCluster.begin({ servers });
    cluster.plans.nodes.behave = () => 'works';
    return new Site(cluster, { deploy, other: deploy, one: subPlan });
  }

  /** Starts another text as the plan with this name. */
  async startText(
    plan: string,
    text: string,
    request: Omit<Parameters<typeof startPlan>[1], 'plan'> = {},
  ): Promise<RunAddress> {
    const context = this.cluster.as('admin', { ...this.#texts, [plan]: text });
    const { run } = await this.cluster.act(startPlan(context, { plan, ...request }));
    await this.pass();
    return { plan, run };
  }

  async resume(earlier: RunAddress, request: Parameters<typeof resumeRun>[2] = {}): Promise<RunAddress> {
    const { plan, run } = await this.cluster.act(resumeRun(this.admin, earlier, request));
    await this.pass();
    return { plan, run };
  }

  /** Lets all its orders succeed, and returns the nodes of each round. */
  async complete(run: RunAddress): Promise<readonly string[]> {
    const rounds: string[] = [];
    for (let [nodes = ''] = this.working(run); nodes !== ''; [nodes = ''] = this.working(run)) {
      rounds.push(nodes);
      await this.finish(run, 1);
    }
    return rounds;
  }

  get admin() {
    return this.cluster.as('admin', this.#texts);
  }

  /** The warnings since the last call. */
  takeWarnings(): readonly string[] {
    return this.cluster.notices.splice(0).flatMap(({ kind, text }) => (kind === 'warning' ? text : []));
  }

  async start(request: Partial<Parameters<typeof startPlan>[1]> = {}): Promise<RunAddress> {
    const { plan, run } = await this.cluster.act(startPlan(this.admin, { plan: 'deploy', ...request }));
    await this.pass();
    return { plan, run };
  }

  /** From now on, the node claims no order. */
  switchOff(offline: string): void {
    this.cluster.plans.nodes.behave = (node) => (node === offline ? undefined : 'works');
  }

  pass(ms = 1500): Promise<void> {
    const { plans } = this.cluster;
    const endMs = plans.servers.time.nowMs + ms;
    return plans.until('time has passed', () => plans.servers.time.nowMs >= endMs, 2 * ms);
  }

  #openOrders({ run }: RunAddress): readonly string[] {
    const { futures } = this.cluster.plans.nodes;
    return [...futures.keys()].filter((key) => {
      const part = parsePlanOrOrderKey(key);
      const state = futures.get(orderResultKey(key))?.state ?? 'pending';
      return part?.kind === 'order' && part.run === run && state === 'pending';
    });
  }

  /** The nodes on which each run works now. */
  working(...runs: readonly RunAddress[]): readonly string[] {
    return runs.map((run) =>
      this.#openOrders(run)
        .map((key) => key.split('/')[1])
        .join(' '),
    );
  }

  /** Lets the run's nodes finish so many orders in a row. */
  async finish(
    run: RunAddress,
    count: number,
    outcome: 'changed' | 'failed' | 'lost' = 'changed',
    outputs: Readonly<Record<string, string>> = {},
    onlyNode?: string,
  ): Promise<void> {
    const resultOf = (key: string): string => {
      const text = outputs[key.split('/')[1] ?? ''];
      const output = text === undefined ? {} : { output: { text, bytes: text.length } };
      return textOf(writeOrderResult({ outcome, runs: [], ...output }));
    };
    for (let done = 0; done < count; done += 1) {
      const orders = this.#openOrders(run).filter(
        (key) => onlyNode === undefined || key.split('/')[1] === onlyNode,
      );
      expect(orders).not.toEqual([]);
      await this.cluster.plans.write(
        orders.map((key) => resolveOperation(orderResultKey(key), resultOf(key))),
      );
      await this.pass();
    }
  }

  async approve({ plan, run }: RunAddress): Promise<void> {
    await this.cluster.plans.write([resolveOperation(approvalKey(plan, run, 'ask'), 'true')]);
    await this.pass();
  }

  async refuse({ plan, run }: RunAddress, reason: string): Promise<void> {
    await this.cluster.plans.write([confirmationWrite(approvalKey(plan, run, 'ask'), undefined, reason)]);
    await this.pass();
  }

  async cancel(run: RunAddress): Promise<void> {
    await this.cluster.act(cancelRun(this.admin, run));
    await this.pass();
  }

  status(run: RunAddress, name = 'admin') {
    return this.cluster.act(runStatus(this.cluster.as(name), run));
  }

  async awaitedBy(run: RunAddress, name?: string): Promise<readonly string[]> {
    const { waitsForRun } = await this.status(run, name);
    return waitsForRun === undefined ? [] : [waitsForRun];
  }
}
