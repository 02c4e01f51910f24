/**
 * Lists the orders of a run whose output can be fetched from the nodes. The list comes from the run's records in the store (`RunFacts`),
 * so that output which a node has lost is noticed.
 */
import { orderKey } from '../../../protocol/keys/index.ts';
import { isLoop, isOk, type Step } from '../../plans/model/index.ts';
import type { OrderFacts, RunFacts } from '../../plans/engine/index.ts';

export interface OutputOrigin {
  readonly step: string;
  readonly node: string;
  /** Absent for the step's own work. */
  readonly phase?: 'reboot' | 'check';
  /** 1 for the first try. */
  readonly attempt: number;
}

export interface OutputSource {
  readonly origin: OutputOrigin;
  /** The order's key. */
  readonly order: string;
  /** Undefined if the store has deleted the run's orders. Only the node then knows whether this one existed. */
  readonly stored: OrderFacts | undefined;
}

/** The step's own work has no phase name. */
const mainPhase = undefined;

/** The kinds of orders that the step gives each target. */
export const phasesOf = (step: Step): readonly OutputOrigin['phase'][] => {
  if (isLoop(step)) return [];
  const phases: OutputOrigin['phase'][] = [mainPhase];
  if (step.reboot !== undefined) phases.push('reboot');
  if (step.check !== undefined) phases.push('check');
  return phases;
};

/** Looks up one order. Its number equals its attempt, unless an earlier order was withdrawn: that uses up a number, but no attempt. */
export const sourceOf = (
  { id, orders }: RunFacts,
  origin: OutputOrigin,
  orderNumber = origin.attempt,
): OutputSource => {
  const { node, step, phase } = origin;
  const orderName = phase === undefined ? `${step}.${orderNumber}` : `${step}.${phase}.${orderNumber}`;
  const order = orderKey(node, id, orderName);
  return { origin, order, stored: orders.get(order) };
};

/** All attempts of one phase on one node. Skips the orders that were withdrawn before the node started them. */
const storedAttempts = (facts: RunFacts, firstAttempt: OutputOrigin): readonly OutputSource[] => {
  const sources: OutputSource[] = [];
  for (let orderNumber = 1; ; orderNumber += 1) {
    const source = sourceOf(facts, { ...firstAttempt, attempt: sources.length + 1 }, orderNumber);
    if (source.stored === undefined) return sources;
    if (source.stored.kind !== 'withdrawn') sources.push(source);
  }
};

const sourcesOfTarget = (facts: RunFacts, step: Step, node: string): readonly OutputSource[] => {
  const mainOrigin: OutputOrigin = { step: step.name, node, attempt: 1 };
  const firstAttempts = phasesOf(step).map((phase) =>
    phase === undefined ? mainOrigin : { ...mainOrigin, phase },
  );
  const isRunFinished = facts.result !== undefined;
  const isFirstOrderMissing = sourceOf(facts, mainOrigin).stored?.order === undefined;
  // The orders of finished runs are eventually deleted, so a missing order may still have run.
  if (isRunFinished && isFirstOrderMissing)
    return firstAttempts.map((origin) => ({
      origin,
      order: sourceOf(facts, origin).order,
      stored: undefined,
    }));
  return firstAttempts.flatMap((origin) => storedAttempts(facts, origin));
};

/** The orders of these nodes that may have output, in plan order. If the orders were deleted, only first attempts are listed. */
export const outputSources = (facts: RunFacts, nodes: ReadonlySet<string>): readonly OutputSource[] => {
  const sources: OutputSource[] = [];
  for (const step of facts.run.plan.steps) {
    for (const node of step.targets) if (nodes.has(node)) sources.push(...sourcesOfTarget(facts, step, node));
  }
  return sources;
};

/** How many bytes the order printed after `offset`. 0 if its result records no size, as for a Puppet run. */
export const bytesAfter = (stored: OrderFacts | undefined, offset: number): number =>
  Math.max(0, (stored?.result?.output?.bytes ?? 0) - offset);

/** Whether the order's result suggests that it printed something. If its node has no output, that output was then lost. */
export const expectsOutput = (stored: OrderFacts | undefined): boolean => {
  if (stored?.result === undefined) return false;
  const { outcome, runs: puppetRuns } = stored.result;
  const isPuppet = stored.order?.work.kind === 'agent' || stored.order?.work.kind === 'apply';
  return (
    bytesAfter(stored, 0) > 0 ||
    stored.kind === 'lost' ||
    puppetRuns.length > 0 ||
    (isPuppet && isOk(outcome))
  );
};

/** For example, 'web1, step deploy, check, try 2'. */
export const outputTitle = ({ node, step, phase, attempt }: OutputOrigin): string =>
  `${node}, step ${step}${phase === undefined ? '' : `, ${phase}`}${attempt > 1 ? `, try ${attempt}` : ''}`;
