/**
 * The buttons that start, repeat, cancel and resume runs. Each `…Offers` function returns no action if the viewer lacks the permission,
 * or if the action would be refused.
 *
 * An action has the `request` that the page sends back, a confirmation text (`question`) and the equivalent `command`. `work` lists what
 * would run, and `isFinal` means that the action cannot be undone.
 */
import { canRepeat, remainingStepLine } from '../../../orchestration/operations/index.ts';
import {
  hasApprovalRule,
  parseStepName,
  stepText,
  unfitNodesProblem,
} from '../../../orchestration/plans/model/index.ts';
import { orderKey, planResultKey, planRunKey } from '../../../protocol/keys/index.ts';
import { cleanupsMissedByCancelling, planOfWork } from '../../../orchestration/plans/engine/index.ts';
import type { Action } from '../../models/index.ts';
import type { NodeFacts } from '../facts/facts.ts';
import { nameRangesText } from '../incidents/texts.ts';
import { lastWorkOf, type PlansSnapshot, type RunState } from '../views/plans-snapshot.ts';
import { agentWork } from './plan-actions.ts';
import { resumeObstacle, type Site } from './resumable.ts';
import type { Rights } from './rights.ts';

/** The person to whom actions are offered. */
export interface Viewer {
  readonly rights: Rights;
  /** Formats a `futurestore` command line for this person. */
  readonly command: (...words: readonly string[]) => string;
}

const workLinesMax = 20;
const lineLengthMax = 600;

const truncateLine = (line: string): string => {
  if (line.length <= lineLengthMax) return line;
  return `${line.slice(0, lineLengthMax)}… and ${line.length - lineLengthMax} more characters: the command below shows everything`;
};

/** Shortens the descriptions of steps, because views are sent often and a step's parameter can be very long. */
const truncateWork = (lines: readonly string[]): readonly string[] => {
  const firstLines = lines.slice(0, workLinesMax).map(truncateLine);
  if (lines.length <= workLinesMax) return firstLines;
  return [...firstLines, `${lines.length - workLinesMax} more steps: the command below shows everything`];
};

/**
 * Whether the viewer may write both a run of the plan and its orders, as the orchestrator requires. Ad hoc commands such as `run` and
 * `rerun` use their own name as the plan's.
 */
const mayRun = (rights: Rights, plan: string, nodes: Iterable<string>): boolean => {
  if (!rights.may('resolve', planRunKey(plan, '*'))) return false;
  const mayOrder = (node: string): boolean => rights.may('resolve', orderKey(node, '*', '*'));
  // Try the wildcard first: it usually passes, and saves checking thousands of nodes.
  return mayOrder('*') || [...nodes].every(mayOrder);
};

/** Offers to repeat a single node's last Puppet run if a plan ordered it, and otherwise to run the Puppet agent. */
export const puppetRunOffers = (
  viewer: Viewer,
  nodes: readonly string[],
  plans: PlansSnapshot,
  nodeFacts: NodeFacts,
): readonly Action[] => {
  const onlyNode = nodes.length === 1 ? nodes[0] : undefined;
  if (onlyNode !== undefined && wasLastPuppetRunOrdered(onlyNode, plans, nodeFacts)) {
    const offers = rerunOffers(viewer, onlyNode, plans, nodeFacts);
    if (offers.length > 0) return offers;
  }
  return agentOffers(viewer, nodes, nodeFacts);
};

/** Whether the node's latest step in a plan ran Puppet, and the node has not run Puppet since that plan finished. */
const wasLastPuppetRunOrdered = (node: string, plans: PlansSnapshot, nodeFacts: NodeFacts): boolean => {
  const last = lastWorkOf(plans, node);
  if (last === undefined || !['apply', 'agent'].includes(last.step.work.kind)) return false;
  if (last.step.iteration !== undefined) return false;
  const planEndedAtMs = last.run.facts.endedAtMs ?? Infinity;
  const puppetRuns = nodeFacts.runs.get(node)?.values() ?? [];
  return [...puppetRuns].every(({ run }) => run.changedAtMs <= planEndedAtMs);
};

/** Offers to repeat the node's latest step in a finished run. */
export const rerunOffers = (
  { rights, command }: Viewer,
  node: string,
  plans: PlansSnapshot,
  { nodeRecords }: NodeFacts,
): readonly Action[] => {
  const last = lastWorkOf(plans, node);
  if (last === undefined) return [];
  const { run, step } = last;
  // `rerun` refuses a step inside a loop.
  if (step.iteration !== undefined) return [];
  if (!canRepeat([step], nodeRecords) || !mayRun(rights, 'rerun', [node])) return [];
  const { plan: planName, run: runRecord } = run.facts;
  // A rerun would bypass the plan's approval rule.
  if (hasApprovalRule(runRecord.plan)) return [];
  // The title of an ad hoc run describes its command instead of naming a plan.
  const repeatedWork =
    run.title === planName ? `step ${step.name} of the plan ${run.title}` : `its part of ${run.title}`;
  return [
    {
      request: { name: 'rerun', node, run: run.facts.id, step: step.name },
      label: 'Repeat last order',
      question: `${node} repeats ${repeatedWork}, with your permissions. ${run.startedBy} wrote this step:`,
      work: truncateWork([stepText(step)]),
      command: command('rerun', node),
      isFinal: false,
    },
  ];
};

/** Running Puppet on more nodes requires the command line. */
const nodesRunMax = 200;

const agentOffers = (
  { rights, command }: Viewer,
  nodes: readonly string[],
  { nodeRecords }: NodeFacts,
): readonly Action[] => {
  if (nodes.length > nodesRunMax || !mayRun(rights, 'run', nodes)) return [];
  const { steps } = planOfWork('run', agentWork, nodes, {});
  const wouldBeRefused = unfitNodesProblem(steps, nodeRecords) !== undefined;
  if (wouldBeRefused) return [];
  const names = nameRangesText(nodes);
  return [
    {
      request: { name: 'run', nodes },
      label: `Run Puppet on ${names}`,
      question: `This starts a Puppet run on ${names} now, using your permissions.`,
      command: command('run', ...nodes),
      isFinal: false,
    },
  ];
};

/** Anyone with permission to start a published plan is also offered to cancel and resume its runs. */
const mayControlPublishedRun = (rights: Rights, { plan, run }: RunState['facts']): boolean =>
  run.publication !== undefined && rights.mayStart?.(plan) === true;

/** A cleanup inside a loop is named once. */
const skippedCleanupWarnings = (facts: RunState['facts']): readonly string[] =>
  [...new Set(cleanupsMissedByCancelling(facts).map((name) => parseStepName(name).shared))].map(
    (name) => `cancelling now skips the cleanup ${name}: resume the run afterwards, or clean up by hand`,
  );

/** For a run in progress. */
export const cancelOffers = ({ rights, command }: Viewer, { facts, title }: RunState): readonly Action[] => {
  const { plan, id } = facts;
  const mayCancel = mayControlPublishedRun(rights, facts) || rights.may('resolve', planResultKey(plan, id));
  if (!mayCancel) return [];
  // A cleanup can become due while the dialog is open, so the question covers those too.
  const hasCleanups = facts.run.plan.steps.some(({ always }) => always === true);
  const warnings = hasCleanups ? skippedCleanupWarnings(facts) : [];
  return [
    {
      request: { name: 'cancel', plan, run: id },
      label: 'Cancel the run',
      question: `Nodes that are running ${title} will be told to stop, and no others will start${hasCleanups ? ', not even for a cleanup' : ''}. Completed work is kept, and you can resume the run later.`,
      ...(warnings.length > 0 && { warnings }),
      command: command('plan', 'cancel', id),
      isFinal: false,
    },
  ];
};

/** For a finished run. */
export const resumeOffers = ({ rights, command }: Viewer, state: RunState, site: Site): readonly Action[] => {
  const { facts, title, startedBy, resumption } = state;
  const { plan, id, run } = facts;
  const { steps } = run.plan;
  const nodes = new Set(steps.flatMap(({ targets }) => targets));
  const mayResume =
    mayControlPublishedRun(rights, facts) ||
    (canRepeat(steps, site.facts.nodes.nodeRecords, run.skip) && mayRun(rights, plan, nodes));
  const remaining = mayResume ? resumption() : undefined;
  if (remaining === undefined || resumeObstacle(state, site) !== undefined) return [];
  const { warnings } = remaining;
  const effect = `A new run of ${title} will do the work that did not succeed in this one`;
  return [
    {
      request: { name: 'resume', plan, run: id },
      label: 'Resume',
      question:
        run.publication === undefined
          ? `${effect}, using your permissions. ${startedBy} defined its steps. Remaining work:`
          : `${effect}. Remaining work:`,
      work: truncateWork(remaining.steps.map(remainingStepLine)),
      ...(warnings.length > 0 && { warnings }),
      command: command('plan', 'resume', id),
      isFinal: false,
    },
  ];
};
