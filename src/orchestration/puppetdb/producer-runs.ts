/** Attributes a source's rows to the Puppet runs that made them. */
import type { ProducerRun, Source } from '../reruns/index.ts';
import { lastReceivedMs, trialOf, unprovenRunOf, type NodeRuns } from './node-runs.ts';
import type { Analysis } from './question-scans.ts';

export interface Producers {
  readonly nodes: ReadonlyMap<string, NodeRuns>;
  readonly departures: ReadonlyMap<string, number>;
  isUsual(node: string, environment: string): boolean;
}

/** What is known about one answer. */
export interface AnswerContext {
  readonly analysis: Analysis;
  readonly nowMs: number;
  /** The nodes whose changes have affected the question. */
  readonly causes: ReadonlySet<string>;
  /** The nodes that have changed between the polls before and after the query, with the trials that they have left meanwhile. */
  readonly earlier: ReadonlyMap<string, readonly NodeRuns[]>;
  /** What PuppetDB received before this time is not new. */
  readonly knownUntilMs: number;
  readonly isFirstAnswer: boolean;
}

const culpritsMax = 20;
/**
 * A trial in rows that several nodes share also holds their other changes, and a node that always runs with noop would never end it. By this
 * time, regular runs have applied it anyway.
 */
const sharedTrialMs = 2 * 3_600_000;

/** A node that has left is never in a trial. */
const trialOfNode = (
  producers: Producers,
  context: AnswerContext,
  node: string,
): ReturnType<typeof trialOf> => {
  const present = producers.nodes.get(node);
  if (present === undefined) return undefined;
  return [present, ...(context.earlier.get(node) ?? [])]
    .map((runs) =>
      trialOf(runs, context.analysis.parts, (environment) => producers.isUsual(node, environment)),
    )
    .find((trial) => trial !== undefined);
};

const sinceMsOf = ({ nodes, departures }: Producers, node: string): number | undefined =>
  nodes.get(node)?.sinceMs ?? departures.get(node);

const runOfNode = (producers: Producers, context: AnswerContext, node: string): ProducerRun => {
  const present = producers.nodes.get(node);
  const trial = trialOfNode(producers, context, node);
  const run =
    present && (context.earlier.has(node) ? 'running' : unprovenRunOf(present, context.analysis.parts));
  return { sinceMs: sinceMsOf(producers, node), trial, run };
};

const isRecent = ({ nodes }: Producers, { knownUntilMs }: AnswerContext, node: string): boolean => {
  const runs = nodes.get(node);
  return runs !== undefined && lastReceivedMs(runs) >= knownUntilMs;
};

/** For rows that name no node, or that another node has changed. */
const runOfOthers = (
  producers: Producers,
  context: AnswerContext,
  stored: Source | undefined,
  causes: readonly string[],
): ProducerRun => {
  const { nowMs } = context;
  const isInTrial = (node: string): boolean => trialOfNode(producers, context, node) !== undefined;
  const by =
    stored?.trial === undefined
      ? undefined
      : (stored.trial.by ?? { nodes: [stored.name], untilMs: nowMs + sharedTrialMs });
  const newCulprits = causes.filter(isInTrial);
  const oldCulprits = by !== undefined && nowMs < by.untilMs ? by.nodes.filter(isInTrial) : [];
  const nodes = [...new Set([...newCulprits, ...oldCulprits])].slice(0, culpritsMax);
  const trial = nodes[0] === undefined ? undefined : trialOfNode(producers, context, nodes[0]);
  const untilMs = by === undefined || newCulprits.length > 0 ? nowMs + sharedTrialMs : by.untilMs;
  const sinceMs = causes.reduce((latest, node) => Math.max(latest, sinceMsOf(producers, node) ?? 0), 0);
  return {
    sinceMs: sinceMs === 0 ? undefined : sinceMs,
    trial: trial && { ...trial, by: { nodes, untilMs } },
  };
};

export const producerRunOf = (
  producers: Producers,
  context: AnswerContext,
  {
    name,
    stored,
    hasChanged,
  }: { readonly name: string; readonly stored: Source | undefined; readonly hasChanged: boolean },
): ProducerRun => {
  const own = runOfNode(producers, context, name);
  if (!hasChanged)
    return stored?.trial?.by === undefined
      ? own
      : { ...runOfOthers(producers, context, stored, []), run: own.run };
  const { analysis, causes, isFirstAnswer } = context;
  // A consumer has seen the rows of a first answer, unless a trial has changed them since its compilation.
  if (isFirstAnswer) return own.trial !== undefined && isRecent(producers, context, name) ? own : {};
  if (name !== '' && (analysis.isPerNode || (causes.has(name) && stored?.trial?.by === undefined)))
    return own;
  // After a restart or in a recheck, no poll has seen the cause.
  const suspects =
    causes.size > 0
      ? [...causes]
      : [...producers.nodes.keys()].filter((node) => isRecent(producers, context, node));
  return { ...runOfOthers(producers, context, stored, suspects), run: own.run };
};
