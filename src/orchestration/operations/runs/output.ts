/** The full output of a run, as far as the nodes still have it. */
import { setMaxListeners } from 'node:events';
import { amountOfBytes } from '../../../lib/text/index.ts';
import { OutputReader } from '../../outputs/index.ts';
import type { OutputCursor, Part } from '../../outputs/index.ts';
import { isOutcome, namesOf, orderKey } from '../../plans/index.ts';
import type { Plan, PlanView } from '../../plans/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import { selectAmong } from '../nodes/selection.ts';
import type { RunAddress } from './followed-run.ts';
import { loadRun } from './status.ts';

interface StepOnNode {
  readonly step: string;
  readonly node: string;
}

export interface OrderOutput extends StepOnNode {
  /** 1 for the first try. */
  readonly attempt: number;
  /** Empty if the bytes went to `onChunk`. */
  readonly text: string;
  /** How much the node no longer keeps. */
  readonly omittedBytes: number;
  readonly isComplete: boolean;
}

export interface OutputChunk extends StepOnNode {
  readonly attempt: number;
  readonly bytes: Uint8Array;
  /** The first chunk of this attempt. */
  readonly isFirst: boolean;
  /** Several steps or nodes were asked for. */
  readonly hasSiblings: boolean;
}

export interface OutputRequest {
  /** Selectors among the targets of the run. Default: all. */
  readonly nodes?: readonly string[];
  /** For a running order that prints nothing more: return soon (the default), return after the request timeout, or wait for its end. */
  readonly whenQuiet?: 'return' | 'time_out' | 'follow';
  /** Gets the bytes as they arrive, one output after the other. */
  readonly onChunk?: (chunk: OutputChunk) => void;
}

export interface RunOutput {
  readonly outputs: readonly OrderOutput[];
  /** Nodes whose relay did not answer, so their output is missing. */
  readonly offlineNodes: readonly string[];
  /** Nodes that may still print more. */
  readonly runningNodes: readonly string[];
  /** The run had finished before its output was read. */
  readonly isFinished: boolean;
}

/** How long a running order may print nothing new, before its output so far is returned. */
const runningAnswerMs = 3_000;

/** So the waits for nodes that are away don't add up. */
const askedTogether = 50;

/** The selected targets that have a relay, which keeps their output. */
const nodesWithOutput = async (
  context: OperationContext,
  { steps }: Plan,
  selectors: readonly string[],
): Promise<ReadonlySet<string>> => {
  const targets = [...new Set(steps.flatMap((step) => step.targets))];
  const nodeRecords = new Map(
    (await knownNodes(context.client, context.timeoutMs)).map((node) => [node.name, node]),
  );
  const nodes = targets.map((name) => nodeRecords.get(name) ?? { name });
  const chosen = selectors.length === 0 ? targets : await selectAmong(context, selectors, nodes);
  const plain = new Set(
    chosen.filter((node) => nodeRecords.get(node)?.nodeRecord?.ownSchedule !== undefined),
  );
  if (plain.size > 0) {
    const why = `no output is available from ${namesOf(plain)} without a relay: see the reports in PuppetDB`;
    if (plain.size === chosen.length) throw new OrchestrationError('not_found', why);
    warn(context, why);
  }
  return new Set(chosen.filter((node) => !plain.has(node)));
};

export const readOutput = async (
  context: OperationContext,
  address: RunAddress,
  { nodes = [], whenQuiet = 'return', onChunk }: OutputRequest = {},
): Promise<RunOutput> => {
  const { client, timeoutMs } = context;
  const { facts, view } = await loadRun(context, address);
  const { plan } = facts.run;
  const chosen = await nodesWithOutput(context, plan, nodes);
  const reader = new OutputReader(client, timeoutMs);
  let running = runningIn(view);
  const wanted = plan.steps.flatMap(({ name, targets: all }) =>
    all.filter((node) => chosen.has(node)).map((node) => ({ step: name, node })),
  );
  const silent = new Set<string>();
  const unfinished = new Set<string>();
  const over = new AbortController();
  setMaxListeners(0, over.signal);
  const cursors = new Map<string, OutputCursor>();
  const ask = async (one: StepOnNode, attempt: number): Promise<Part | undefined> => {
    const { step, node } = one;
    const isRunning = attempt >= (running.get(`${step} ${node}`) ?? Infinity);
    const order = orderKey(node, address.run, `${step}.${attempt}`);
    const cursor = cursors.get(order) ?? reader.open({ order, signal: over.signal });
    cursors.set(order, cursor);
    const part = await cursor.next(
      isRunning && whenQuiet === 'return' ? Math.min(timeoutMs, runningAnswerMs) : timeoutMs,
    );
    if (part !== undefined) return part;
    if (isRunning && whenQuiet === 'follow') {
      running = runningIn((await loadRun(context, address)).view);
      return ask(one, attempt);
    }
    cursor.close();
    (isRunning ? unfinished : silent).add(node);
    return undefined;
  };
  const outputs: OrderOutput[] = [];
  const read = async (one: StepOnNode, attempt: number, first: Part | undefined): Promise<void> => {
    if (first === undefined || first.isGone === true) return;
    const output = { ...one, attempt, text: '', omittedBytes: 0, isComplete: false };
    outputs.push(output);
    const decoder = new TextDecoder();
    let from = 0;
    for (let part: Part | undefined = first; part !== undefined; part = await ask(one, attempt)) {
      const omittedBytes = Math.max(0, part.at - from);
      const { bytes } = part;
      output.omittedBytes += omittedBytes;
      output.isComplete = part.isLast && part.isGone !== true;
      if (omittedBytes > 0)
        warn(
          context,
          `${outputTitle({ ...one, attempt })}: the first ${amountOfBytes(omittedBytes)} were discarded`,
        );
      if (onChunk === undefined) output.text += decoder.decode(bytes, { stream: !part.isLast });
      else if (part === first || bytes.length > 0)
        onChunk({ ...one, attempt, bytes, isFirst: part === first, hasSiblings: wanted.length > 1 });
      if (part.isLast) break;
      from = part.at + bytes.length;
    }
    if (output.isComplete) await read(one, attempt + 1, await ask(one, attempt + 1));
  };
  try {
    for (let at = 0; at < wanted.length; at += askedTogether) {
      const some = wanted.slice(at, at + askedTogether).filter(({ node }) => !silent.has(node));
      const firsts = await Promise.all(some.map(async (one) => [one, await ask(one, 1)] as const));
      for (const [one, first] of firsts) await read(one, 1, first);
      cursors.clear();
    }
  } finally {
    over.abort();
  }
  return {
    outputs,
    offlineNodes: [...silent],
    runningNodes: [...unfinished],
    isFinished: view.result !== undefined,
  };
};

export const outputTitle = ({
  node,
  step,
  attempt,
}: Pick<OrderOutput, 'node' | 'step' | 'attempt'>): string =>
  `${node}, step ${step}${attempt > 1 ? `, try ${attempt}` : ''}`;

/** By step and node: the attempt that is running or about to start. */
const runningIn = ({ steps }: PlanView): ReadonlyMap<string, number> =>
  new Map(
    steps.flatMap(({ name, targets }) =>
      targets
        .filter(({ status }) => !isOutcome(status) && status !== 'waiting')
        .map(({ node, attempt }) => [`${name} ${node}`, attempt] as const),
    ),
  );
