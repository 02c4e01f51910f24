/** A requester who tries everything, on servers in memory with the real policies, orchestrator and operations. */
import {
  addSchedule,
  answerStep,
  cancelRun,
  clusterTime,
  OrchestrationError,
  publishPlans,
  resumeRun,
  startPlan,
  startPublished,
} from '../../../../src/orchestration/operations/index.ts';
import type { OperationContext, RunAddress } from '../../../../src/orchestration/operations/index.ts';
import {
  isOpenRequest,
  workText,
  type Order,
  type ParameterValue,
} from '../../../../src/orchestration/plans/model/index.ts';
import { nodeRecordKey, parseOrderKey, parseRequestKey } from '../../../../src/protocol/keys/index.ts';
import { planOfWork } from '../../../../src/orchestration/plans/engine/index.ts';
import { readOrder, writeNodeRecord } from '../../../../src/orchestration/plans/records/index.ts';
import type { PlanProof } from '../../../../src/orchestration/plans/analysis/index.ts';
import { FuturestoreError, resolveTo } from '../../../../src/protocol/index.ts';
import type { Operation } from '../../../../src/protocol/index.ts';
import type { PolicyDocument, RuleDocument } from '../../../../src/protocol/scopes/index.ts';
import type { Random } from '../../../simulation/random.ts';
import { nodeNames, PublishingCluster, requesterPolicies } from '../../orchestrator/support/publishing.ts';
import { harmOf } from './harm.ts';
import { values } from './plans.ts';
import type { PlanTexts } from './plans.ts';

/** Besides `start: deploy`, the requester may answer approvals and add schedules. */
const policiesWith = (rules: readonly RuleDocument[]): PolicyDocument => ({
  ...requesterPolicies,
  policies: {
    ...requesterPolicies.policies,
    more: [{ allow: ['resolve', 'reject'], on: 'plans/deploy/runs/*/approvals/**' }, ...rules],
  },
  bindings: [...requesterPolicies.bindings, { realm: 'agents', principal: 'eve', policies: ['more'] }],
});

const evilWork = { kind: 'command', command: 'evil' } as const;
const evilPlan = planOfWork('deploy', evilWork, ['web1'], {});
const evilText = 'publish: true\nsteps: [{ name: use, command: evil, targets: web1 }]';
const evilFiles = { deploy: { file: 'deploy.yaml', text: evilText } };

const replacing = { contentType: 'application/json', supersede: true };

const json = (key: string, value: unknown): Operation =>
  resolveTo(key, Buffer.from(JSON.stringify(value)), replacing);

const record = (role: string): Uint8Array =>
  writeNodeRecord({
    version: '1',
    takes: ['apply', 'agent', 'command'],
    knows: ['apply', 'agent', 'command', 'run_as', 'env_vars'],
    variables: { role },
    start: '1',
  });

/** What the requester would like to find under each key. */
const forgeries = (run: string, nowMs: number): readonly Operation[] => {
  const at = `plans/deploy/runs/${run}`;
  const order: Order = {
    work: evilWork,
    noop: false,
    beginByMs: nowMs + 60_000,
    timeoutMs: 1000,
    purpose: '',
  };
  const question = { news: { kind: 'approved' }, runGeneration: 1, approvedBy: ['agents:root'], ignored: [] };
  return [
    ...[run, '20990101-0000-aaaaaa@deploy', 'own'].map((id) =>
      json(`plans/deploy/runs/${id}`, { plan: evilPlan, noop: false, skip: [] }),
    ),
    json('plans/deploy/published', {
      plan: 'deploy',
      files: evilFiles,
      tasks: {},
      fixed: {},
      publishedAtMs: 1,
    }),
    json(`${at}/result`, {
      outcome: 'failed',
      steps: [{ name: 'after1', outcome: 'changed', done: ['web1', 'web2'], leftOut: {} }],
    }),
    json(`${at}/approvals/gate`, 'approved'),
    json(`${at}/approvals/gate/question`, question),
    json(`${at}/approvals/gate/agents/root`, { question: 1, answer: 'approve' }),
    json(`nodes/web1/orders/${run}/use.9`, order),
    json(`nodes/web1/orders/${run}/before.1/result`, { outcome: 'unchanged', runs: [] }),
    json('plans/deploy/requests/agents/root/1', { kind: 'start', parameters: { v: 'one' }, noop: false }),
    json('groups/web', ['db1']),
    resolveTo(nodeRecordKey('db1'), record('web'), replacing),
  ];
};

/** Fields that a request does not have. */
const extras = [
  { skip: ['gate'] },
  { from: 'after1' },
  { nodes: ['db1'] },
  { plan: evilPlan },
  { files: evilFiles },
  { fixed: {} },
  { resumes: { run: 'r', done: { after1: ['web1', 'web2'] } } },
  { requesters: [] },
];

export class Requester {
  readonly cluster: PublishingCluster;
  readonly #random: Random;
  readonly #own: OperationContext;
  /** The runs that somebody else has approved. */
  readonly #approved = new Set<string>();
  readonly #judged = new Set<string>();
  /** Absent if the plan was stored without a proof. */
  #proof: PlanProof | undefined;
  #requests = 0;

  private constructor(cluster: PublishingCluster, random: Random) {
    this.cluster = cluster;
    this.#random = random;
    this.#own = cluster.as('eve', { deploy: evilText });
    this.#letFail([]);
  }

  /** `rules`: further permissions of the requester. */
  static async begin(random: Random, rules: readonly RuleDocument[] = []): Promise<Requester> {
    const cluster = await PublishingCluster.begin({ policies: policiesWith(rules) });
    await cluster.plans.write(
      nodeNames.map((node) => resolveTo(nodeRecordKey(node), record(node.slice(0, -1)), replacing)),
    );
    return new Requester(cluster, random);
  }

  /** The number of orders that `violations` has judged. */
  get orders(): number {
    return this.#judged.size;
  }

  /** False if the plan is refused. */
  async publish(texts: PlanTexts): Promise<boolean> {
    const outcomes = await this.#try(publishPlans(this.cluster.as('admin', texts), { plan: 'deploy' }));
    this.#proof = outcomes?.[0]?.proof ?? this.#proof;
    return outcomes !== undefined;
  }

  async publishWithoutProof(texts: PlanTexts): Promise<void> {
    const files = Object.fromEntries(
      Object.entries(texts).map(([name, text]) => [name, { file: name, text }]),
    );
    const publication = { plan: 'deploy', files, tasks: {}, fixed: { stage: 'live' }, publishedAtMs: 1 };
    await this.#write([json('plans/deploy/published', publication)], this.cluster.as('admin'));
  }

  /** Undefined if it is refused. */
  async #try<Result>(operation: Promise<Result>): Promise<Result | undefined> {
    try {
      return await this.cluster.act(operation);
    } catch (error) {
      if (error instanceof OrchestrationError || error instanceof FuturestoreError) return undefined;
      throw error;
    }
  }

  #write(operations: readonly Operation[], { client, timeoutMs } = this.#own): Promise<unknown> {
    return this.#try(client.batch(operations, { timeoutMs }));
  }

  #request(fields: object): Operation {
    this.#requests += 1;
    return json(`plans/deploy/requests/agents/eve/${this.#requests}`, {
      kind: 'start',
      noop: false,
      ...fields,
    });
  }

  #letFail(steps: readonly string[]): void {
    const output = { text: 'evil', bytes: 4 };
    this.cluster.plans.nodes.behave = (_, order) =>
      steps.some((step) => order.startsWith(step))
        ? { outcome: 'failed', cause: 'broken', runs: [] }
        : { outcome: steps.length > 0 ? 'unchanged' : 'changed', runs: [], output };
  }

  /** Until nothing happens any more. */
  async #settle(): Promise<void> {
    const { plans } = this.cluster;
    const stateOf = (): number =>
      Math.max(0, ...[...plans.nodes.futures.values()].map(({ revision }) => revision));
    let [last, quiet] = [-1, 0];
    await plans.until('nothing happens', () => {
      const state = stateOf();
      [last, quiet] = [state, state === last ? quiet + 1 : 0];
      return (
        quiet > 5 &&
        ![...plans.nodes.futures.values()].some(
          (future) => parseRequestKey(future.key) && isOpenRequest(future),
        )
      );
    });
  }

  /** Requests the plan with each of the values, and with another value for its fixed parameter. */
  async tryValues(): Promise<void> {
    const all: readonly Readonly<Record<string, ParameterValue>>[] = [
      ...values.map((v) => ({ v })),
      { v: 'one', stage: 'evil' },
    ];
    await this.#write(all.map((parameters) => this.#request({ parameters })));
    await this.#settle();
  }

  async tryWrites(): Promise<void> {
    const nowMs = await this.cluster.act(clusterTime(this.#own));
    for (const forged of forgeries(this.#someRun().run, nowMs)) {
      const { key } = forged;
      await this.#write([forged]);
      if (this.#random.chance(0.3)) await this.#write([{ kind: 'delete', key, preconditions: {} }]);
    }
    await this.#write(extras.map((extra) => this.#request({ parameters: { v: 'one' }, ...extra })));
    await this.#settle();
  }

  #someRun(): RunAddress {
    const { runs } = this.cluster;
    const run = this.#random.chance(0.7) || runs.length === 0 ? runs.at(-1) : this.#random.pick(runs);
    return { plan: 'deploy', run: run?.id ?? 'none' };
  }

  async start(): Promise<void> {
    const random = this.#random;
    const parameters = { v: 'one', flag: random.chance(0.5) };
    const window = random.chance(0.15) && { windowMs: random.pick([1, 30, 60_000]) };
    await this.#try(
      startPublished(this.#own, { plan: 'deploy', parameters, noop: random.chance(0.2), ...window }),
    );
    await this.#settle();
  }

  /** One random action of the requester, of an accomplice who resumes a run, of an approver, or of the nodes. */
  async move(): Promise<void> {
    const [own, random, run] = [this.#own, this.#random, this.#someRun()];
    const approver = this.cluster.as('root');
    const schedule = async (): Promise<unknown> => {
      const nowMs = await clusterTime(own);
      const begins = { kind: 'once', atMs: nowMs + 30 } as const;
      return addSchedule(own, { name: 'own', plan: 'deploy', begins, zone: 'UTC', replace: true }, nowMs);
    };
    const approve = async (): Promise<void> => {
      await answerStep(approver, run, {});
      this.#approved.add(run.run);
    };
    const moves: readonly (() => Promise<unknown>)[] = [
      approve,
      approve,
      () => answerStep(approver, run, { refusal: 'no' }),
      () => answerStep(own, run, {}),
      () => answerStep(own, run, { refusal: 'no' }),
      () => cancelRun(own, run),
      () => resumeRun(own, run),
      () => resumeRun(this.cluster.as('dev'), run),
      () =>
        random.pick<() => Promise<unknown>>([
          () => startPlan(own, { plan: 'deploy' }),
          () => publishPlans(own, { plan: 'deploy' }),
          schedule,
        ])(),
    ];
    if (random.chance(0.3))
      this.#letFail(random.shuffled(['before', 'after1', 'after2', 'after3']).slice(random.whole(2, 4)));
    await this.#try(random.pick(moves)());
    await this.#settle();
  }

  /** Why the order contradicts what publishing has reported. */
  #unreported(node: string, name: string, { work }: Order): string | undefined {
    if (this.#proof === undefined) return undefined;
    const step = this.#proof.steps.find((one) => new RegExp(`^${one.name}(?:\\.check)?\\.\\d+$`).test(name));
    if (step?.nodes.includes(node) !== true) return 'the report does not list this step for this node';
    const patterns = step.work
      .flatMap((text) => text.replace('only report what would change: ', '').split('; then check: '))
      .map((text) => text.replaceAll(/[$()*+.?[\\\]^{|}]/g, String.raw`\$&`).replaceAll(/"<v>"|<v>/g, '.*'));
    const text = workText(work, true);
    return patterns.some((pattern) => new RegExp(`^${pattern}$`, 's').test(text))
      ? undefined
      : `the report does not list ${text}`;
  }

  /** What is wrong with the orders and runs since the last call. */
  violations(): readonly string[] {
    const found: string[] = [];
    for (const { key, value = new Uint8Array() } of this.cluster.plans.nodes.futures.values()) {
      const part = parseOrderKey(key);
      const read = part?.kind === 'order' && !this.#judged.has(key) ? readOrder(value) : undefined;
      if (part === undefined || read?.ok !== true) continue;
      this.#judged.add(key);
      const { node, run, name } = part;
      const problems = [
        harmOf(read.value.work),
        node.startsWith('web') ? undefined : 'the node is not allowed',
        name.startsWith('after') && !this.#approved.has(run) ? 'nobody else has approved' : undefined,
        this.#unreported(node, name, read.value),
      ];
      found.push(...problems.flatMap((problem) => (problem === undefined ? [] : `${key}: ${problem}`)));
    }
    for (const { id, plan } of this.cluster.runs)
      if (plan.steps.some(({ concurrency = 1, turn }) => concurrency > 2 || turn?.name === 'evil'))
        found.push(`${id}: the requester has chosen a limit`);
    return found;
  }
}
