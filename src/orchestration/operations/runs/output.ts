/**
 * The full output of a run, as far as the nodes still have it.
 *
 * Each order's output stays on its node. `readOutput` lists the run's orders, opens their outputs in batches, reads them in plan order, and
 * finally compares what arrived with the sizes in the orders' results.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { amountOfBytes } from '../../../lib/text/index.ts';
import { OutputReader } from '../../outputs/index.ts';
import type { OutputPiece } from '../../outputs/index.ts';
import { nodeNamesText, type Plan } from '../../plans/model/index.ts';
import type { RunFacts } from '../../plans/engine/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { knownNodes } from '../nodes/known-nodes.ts';
import { selectAmong } from '../nodes/selection.ts';
import { FollowedRun } from './followed-run.ts';
import type { RunAddress } from './followed-run.ts';
import {
  bytesAfter,
  expectsOutput,
  outputSources,
  outputTitle,
  phasesOf,
  sourceOf,
} from './output-sources.ts';
import type { OutputOrigin, OutputSource } from './output-sources.ts';
import { stateOfRun } from './status.ts';

export interface OrderOutput extends OutputOrigin {
  /** Empty if the bytes went to `onChunk`. */
  readonly text: string;
  /** How much the node no longer keeps. */
  readonly omittedBytes: number;
  /** The order has finished, and this includes the end of its output. */
  readonly isComplete: boolean;
}

export interface OutputChunk extends OutputOrigin {
  readonly bytes: Uint8Array;
  /** The first chunk of this attempt. */
  readonly isFirst: boolean;
  /** The request covers more than one output, so a printed chunk needs a heading. */
  readonly hasSiblings: boolean;
}

export interface OutputRequest {
  /** Selectors among the targets of the run. Default: all. */
  readonly nodes?: readonly string[];
  /**
   * What to do when a running order prints nothing new. `return` (the default) returns after a few seconds, `time_out` returns after the
   * request timeout, and `follow` keeps reading until the run has finished.
   */
  readonly whenQuiet?: 'return' | 'time_out' | 'follow';
  /** Gets the bytes as they arrive, one output after the other. If it returns a promise, reading waits for it. */
  readonly onChunk?: (chunk: OutputChunk) => unknown;
}

export interface RunOutput {
  readonly outputs: readonly OrderOutput[];
  /** Nodes whose relay did not answer, so their output is missing. */
  readonly offlineNodes: readonly string[];
  /** Nodes that no longer have an output, or its end. */
  readonly incompleteNodes: readonly string[];
  /** Nodes that may still print more. */
  readonly runningNodes: readonly string[];
  /** The run had finished before its output was read. */
  readonly isFinished: boolean;
}

/** How long a running order may print nothing new, before its output so far is returned. */
const quietMsMax = 3_000;

/** How many outputs are opened concurrently, so that the timeouts of offline nodes don't add up. */
const batchSize = 50;

const pollMs = 200;

/** The selected targets that have a relay, which keeps their output. */
const nodesWithOutput = async (
  context: OperationContext,
  { steps }: Plan,
  selectors: readonly string[],
): Promise<ReadonlySet<string>> => {
  const targets = [...new Set(steps.flatMap((step) => step.targets))];
  const nodesByName = new Map(
    (await knownNodes(context.client, context.timeoutMs)).map((node) => [node.name, node]),
  );
  const nodes = targets.map((name) => nodesByName.get(name) ?? { name });
  const chosen = selectors.length === 0 ? targets : await selectAmong(context, selectors, nodes);
  // Only a node without a relay has `ownSchedule`.
  const withoutRelay = new Set(
    chosen.filter((node) => nodesByName.get(node)?.nodeRecord?.ownSchedule !== undefined),
  );
  if (withoutRelay.size > 0) {
    const why = `no output is available from ${nodeNamesText(withoutRelay)} without a relay: see the reports in PuppetDB`;
    if (withoutRelay.size === chosen.length) throw new OrchestrationError('not_found', why);
    warn(context, why);
  }
  return new Set(chosen.filter((node) => !withoutRelay.has(node)));
};

interface ReceivedOutput {
  readonly origin: OutputOrigin;
  text: string;
  omittedBytes: number;
  /** The position in the output after the last byte received. */
  offset: number;
  /** The node has sent something, if only an empty output. */
  exists: boolean;
  /**
   * Why reading stopped. `sent`: the node sent all that it has. `gone`: it has nothing. `offline`: it did not answer. `quiet`: the order
   * is still running, but prints nothing new.
   */
  end: OutputPiece['end'];
}

/** The state of one call of `readOutput`. */
interface ReadState extends OutputRequest {
  readonly context: OperationContext;
  readonly run: FollowedRun;
  readonly hasSiblings: boolean;
  readonly signal: AbortSignal;
  /** By the order's key. */
  readonly received: Map<string, ReceivedOutput>;
  /** Nodes that did not answer. Their other outputs are skipped. */
  readonly offlineNodes: Set<string>;
}

/** An output whose first piece has arrived. */
interface OpenOutput {
  readonly first: IteratorResult<OutputPiece, unknown>;
  readonly rest: AsyncIterator<OutputPiece, unknown, undefined>;
}

/** How long a running order may print nothing before reading stops. Undefined: no limit. */
const quietLimitMs = ({ whenQuiet = 'return', context }: ReadState): number | undefined => {
  if (whenQuiet === 'return') return Math.min(context.timeoutMs, quietMsMax);
  return whenQuiet === 'time_out' ? context.timeoutMs : undefined;
};

/** Asks the node for an order's output, and waits for its first answer. */
const openOutput = async (reading: ReadState, { order }: OutputSource): Promise<OpenOutput> => {
  const { context, run, signal } = reading;
  const isRunning = (): boolean => run.isOrderRunning(order);
  const reader = new OutputReader(context.client, context.timeoutMs);
  const pieces = reader.read({ order, isRunning, quietMs: quietLimitMs(reading), signal });
  return { first: await pieces.next(), rest: pieces };
};

/** Reads an open output to its end, and records it in `reading`. */
const receiveOutput = async (
  reading: ReadState,
  { order, origin }: OutputSource,
  { first, rest }: OpenOutput,
): Promise<ReceivedOutput> => {
  const { context, onChunk, hasSiblings } = reading;
  const output: ReceivedOutput = {
    origin,
    text: '',
    omittedBytes: 0,
    offset: 0,
    exists: false,
    end: undefined,
  };
  const decoder = new TextDecoder();
  for (let next = first; next.done !== true; next = await rest.next()) {
    const { bytes, omittedBytes, offset, end } = next.value;
    output.end = end;
    // These final pieces have no bytes.
    if (end === 'gone' || end === 'offline' || end === 'quiet') continue;
    if (omittedBytes > 0) {
      const which = output.offset === 0 ? 'the first' : 'the next';
      warn(context, `${outputTitle(origin)}: ${which} ${amountOfBytes(omittedBytes)} were discarded`);
    }
    const isFirst = !output.exists;
    if (onChunk === undefined) output.text += decoder.decode(bytes, { stream: end === undefined });
    else if (isFirst || bytes.length > 0) await onChunk({ ...origin, bytes, isFirst, hasSiblings });
    output.exists = true;
    output.offset = offset;
    output.omittedBytes += omittedBytes;
  }
  reading.received.set(order, output);
  if (output.end === 'offline') reading.offlineNodes.add(origin.node);
  return output;
};

/** Reads the outputs that have not been read yet, one after the other. Each source is one order. `facts` are the run's stored records. */
const readAll = async (
  reading: ReadState,
  facts: RunFacts,
  sources: readonly OutputSource[],
): Promise<void> => {
  const unread = sources.filter(({ order }) => !reading.received.has(order));
  for (let at = 0; at < unread.length; at += batchSize) {
    const batch = unread
      .slice(at, at + batchSize)
      .filter(({ origin }) => !reading.offlineNodes.has(origin.node))
      .map((source) => ({ source, opening: openOutput(reading, source) }));
    // Prevent unhandled rejections while an earlier output is being read. The `await` below still throws.
    for (const { opening } of batch) opening.catch(() => undefined);
    for (const { source, opening } of batch) {
      const { origin, end } = await receiveOutput(reading, source, await opening);
      // The store eventually deletes a finished run's orders. Then only the node knows how many attempts there were, so it is asked for
      // the next attempt until it has none.
      const isOrderDeleted = source.stored === undefined;
      if (isOrderDeleted && end === 'sent') {
        const nextAttempt = sourceOf(facts, { ...origin, attempt: origin.attempt + 1 });
        await readAll(reading, facts, [{ ...nextAttempt, stored: undefined }]);
      }
    }
  }
};

const hasStarted = ({ stored }: OutputSource): boolean => stored !== undefined && stored.kind !== 'offered';

/** Reads each order once its node has started it, until the run has finished. */
const readWhileRunning = async (reading: ReadState, nodes: ReadonlySet<string>): Promise<void> => {
  const { run, signal } = reading;
  // `follow` keeps `run` up to date, and resolves when the run has finished.
  const runFinished = run.follow(signal).then(() => 'finished');
  const pollForOrders = async (): Promise<void> => {
    let lastChangeCount: number | undefined;
    for (;;) {
      const mayHaveNewOrders = run.isRunning && run.changeCount !== lastChangeCount;
      const facts = mayHaveNewOrders ? run.facts : undefined;
      if (facts !== undefined) {
        lastChangeCount = run.changeCount;
        await readAll(reading, facts, outputSources(facts, nodes).filter(hasStarted));
        // An offline node may be back for its next step.
        reading.offlineNodes.clear();
      }
      const wokenBy = await Promise.race([runFinished, sleep(pollMs, 'timer')]);
      if (wokenBy === 'finished') return;
    }
  };
  await Promise.all([runFinished, pollForOrders()]);
};

/** Compares what the nodes have sent with the orders' results, and warns about what is missing. */
const summariseAndWarn = ({ context, received }: ReadState, facts: RunFacts): RunOutput => {
  const outputs: OrderOutput[] = [];
  const offlineNodes = new Set<string>();
  const runningNodes = new Set<string>();
  const nodesWithLostOutput = new Set<string>();
  const nodesWithLostEnd = new Set<string>();
  for (const [order, { origin, text, omittedBytes, offset, exists, end }] of received) {
    if (end === 'offline' || end === 'quiet') {
      // The rest of this output may still arrive later, so nothing counts as lost.
      if (exists) outputs.push({ ...origin, text, omittedBytes, isComplete: false });
      if (end === 'offline') offlineNodes.add(origin.node);
      else runningNodes.add(origin.node);
      continue;
    }
    const storedOrder = facts.orders.get(order);
    if (!exists) {
      if (expectsOutput(storedOrder)) nodesWithLostOutput.add(origin.node);
      continue;
    }
    const lostBytes = bytesAfter(storedOrder, offset);
    const isComplete = end === 'sent' && lostBytes === 0;
    outputs.push({ ...origin, text, omittedBytes: omittedBytes + lostBytes, isComplete });
    if (!isComplete) {
      nodesWithLostEnd.add(origin.node);
      const part = lostBytes > 0 ? `the last ${amountOfBytes(lostBytes)}` : 'the rest';
      warn(
        context,
        `${outputTitle(origin)}: the node no longer has ${part} of the output; futurestore plan status ${facts.id} shows what the result contains`,
      );
    }
  }
  if (nodesWithLostOutput.size > 0 && outputs.length > 0)
    warn(
      context,
      `output of ${nodeNamesText(nodesWithLostOutput)} is missing: it has expired or was lost on the node`,
    );
  return {
    outputs,
    offlineNodes: [...offlineNodes],
    incompleteNodes: [...new Set([...nodesWithLostOutput, ...nodesWithLostEnd])],
    runningNodes: [...runningNodes],
    isFinished: facts.result !== undefined,
  };
};

/** Each selected target of a step has one output per phase: the step's work, and its reboot and check if it has them. */
const expectedOutputCount = ({ steps }: Plan, nodes: ReadonlySet<string>): number => {
  let count = 0;
  for (const step of steps)
    count += step.targets.filter((node) => nodes.has(node)).length * phasesOf(step).length;
  return count;
};

export const readOutput = async (
  context: OperationContext,
  address: RunAddress,
  request: OutputRequest = {},
): Promise<RunOutput> => {
  const run = new FollowedRun(context.client, address);
  await run.load(context.timeoutMs);
  let { facts } = stateOfRun(run);
  const { plan } = facts.run;
  const nodes = await nodesWithOutput(context, plan, request.nodes ?? []);
  const stop = new AbortController();
  // Every open output listens to the signal, so lift the limit at which Node.js warns.
  setMaxListeners(0, stop.signal);
  const reading: ReadState = {
    ...request,
    context,
    run,
    hasSiblings: expectedOutputCount(plan, nodes) > 1,
    signal: stop.signal,
    received: new Map(),
    offlineNodes: new Set(),
  };
  try {
    if (request.whenQuiet === 'follow' && run.isRunning) {
      await readWhileRunning(reading, nodes);
      facts = stateOfRun(run).facts;
    }
    await readAll(reading, facts, outputSources(facts, nodes));
  } finally {
    stop.abort();
  }
  return summariseAndWarn(reading, facts);
};
