/**
 * Starts a run in which each selected node repeats the last step that it worked on. Automatic reruns of Puppet are a different feature.
 */
import { escapeForTerminal } from '../../../lib/text/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { hasApprovalRule, isAdHoc, withSelectors, type Step } from '../../plans/model/index.ts';
import { lastStepOf, planOfSteps, type WorkLimits } from '../../plans/engine/index.ts';
import { orderKey } from '../../../protocol/keys/index.ts';
import { readPlanResult, readPlanRun } from '../../plans/records/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import type { OperationContext, StoreClient } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import type { Targets } from '../nodes/targets.ts';
import { listAll } from '../reads.ts';
import { listRuns } from './find-run.ts';
import type { RunAddress } from './followed-run.ts';
import { refuseSigned } from './resume.ts';
import { launchRun } from './start.ts';
import type { StartedRun } from './start.ts';

export interface LastWork extends RunAddress {
  /** The step, with only those targets for which it was the last work. */
  readonly step: Step;
  readonly startedBy: string;
  readonly isAdHoc: boolean;
  /** Its run has a step with a rule about who must approve. Repeating the work alone would bypass that approval. */
  readonly needsApproval: boolean;
}

/** With more nodes, the orders of all nodes are listed at once. */
const separateRequestsMax = 20;

/** The nodes' orders, by key. They show whether a node had received a step before its run was cancelled. */
const ordersOf = async (
  client: StoreClient,
  nodes: readonly string[],
  timeoutMs: number,
): Promise<ReadonlyMap<string, Future>> => {
  const nodePatterns = nodes.length > separateRequestsMax ? ['*'] : nodes;
  const lists = await Promise.all(
    nodePatterns.map((node) => listAll(client, orderKey(node, '*', '*'), { timeoutMs })),
  );
  return new Map(lists.flat().map((order) => [order.key, order]));
};

/** Each node's last step in a finished run, grouped by step. Nodes without one are omitted. */
const lastWorkOf = async (
  client: StoreClient,
  nodes: readonly string[],
  timeoutMs: number,
): Promise<readonly LastWork[]> => {
  const remainingNodes = new Set(nodes);
  const worksByStep = new Map<string, LastWork>();
  const [runs, orders] = await Promise.all([
    listRuns(client, '*', { timeoutMs, values: true }),
    ordersOf(client, nodes, timeoutMs),
  ]);
  // Newest first, so the first step found for a node is its last.
  for (const { plan, run: id, future: runFuture, result: resultFuture } of runs) {
    if (remainingNodes.size === 0) break;
    if (runFuture.value === undefined || resultFuture?.value === undefined) continue;
    const parsedRun = readPlanRun(runFuture.value);
    const parsedResult = readPlanResult(resultFuture.value);
    if (!parsedRun.ok || !parsedResult.ok) continue;
    const facts = { id, run: parsedRun.value, result: parsedResult.value };
    const finishedRun = { facts, run: runFuture, result: resultFuture, orders };
    for (const node of remainingNodes) {
      const step = lastStepOf(finishedRun, node);
      if (step === undefined) continue;
      if (step === 'unknown')
        throw new OrchestrationError(
          'unreadable',
          `run ${id} may have been too large for a release before 0.6, which then did not store the last work of ${node}: use futurestore run`,
        );
      remainingNodes.delete(node);
      const stepId = `${id} ${step.name}`;
      const targetsSoFar = worksByStep.get(stepId)?.step.targets ?? [];
      worksByStep.set(stepId, {
        plan,
        run: id,
        startedBy: principalDisplayName(runFuture.producer),
        isAdHoc: isAdHoc(parsedRun.value.plan),
        needsApproval: hasApprovalRule(parsedRun.value.plan),
        step: { ...step, targets: [...targetsSoFar, node] },
      });
    }
  }
  return [...worksByStep.values()];
};

/** A step can use the results of earlier steps to filter its targets (`only`) or as parameters (`values`). A rerun has no such results. */
const refuseDependent = (works: readonly LastWork[]): void => {
  for (const { plan, run, step } of works) {
    // Alone, the step would run on all nodes at once, and without the steps around it, such as a drain.
    if (step.iteration !== undefined)
      throw new OrchestrationError(
        'invalid_request',
        `step ${step.name} of run ${run} is part of the loop ${step.iteration.loop}, so it cannot be repeated alone: resume that run if it failed, or start the plan ${plan} again`,
      );
    const dependency = step.only?.[0] ?? step.values?.[0];
    if (dependency !== undefined)
      throw new OrchestrationError(
        'invalid_request',
        `step ${step.name} of run ${run} uses the result of step ${dependency.step}, so it cannot be repeated alone: resume that run if it failed, or start the plan ${plan} again`,
      );
  }
};

export interface RerunRequest {
  readonly limits?: WorkLimits;
  /** Called after all checks, with the work that would be repeated. If it throws, nothing starts. */
  readonly confirm?: (works: readonly LastWork[]) => Promise<void> | void;
}

export const rerunNodes = async (
  context: OperationContext,
  { nodes, known: clusterNodes, selectors }: Targets,
  { limits = {}, confirm }: RerunRequest = {},
): Promise<StartedRun> => {
  const works = await lastWorkOf(context.client, nodes, context.timeoutMs);
  const steps = works.map(({ step }) => step);
  const nodesWithWork = new Set(steps.flatMap(({ targets }) => targets));
  const nodesWithoutWork = nodes
    .filter((node) => !nodesWithWork.has(node))
    .map((node) => escapeForTerminal(node));
  if (nodesWithoutWork.length > 0)
    throw new OrchestrationError(
      'not_found',
      `no earlier work to repeat was found for ${nodesWithoutWork.join(', ')}: use futurestore run`,
    );
  // Signed work cannot be repeated without the operator's key.
  refuseSigned(steps);
  const workNeedingApproval = works.find(({ needsApproval }) => needsApproval);
  if (workNeedingApproval !== undefined)
    throw new OrchestrationError(
      'approval_required',
      `step ${workNeedingApproval.step.name} belongs to run ${workNeedingApproval.run}, which needs approval: resume that run, or start the plan ${workNeedingApproval.plan} again`,
    );
  refuseDependent(works);
  const run = { plan: withSelectors(planOfSteps('rerun', steps, limits), selectors), noop: false, skip: [] };
  return launchRun(context, run, { known: clusterNodes, beforeStart: () => confirm?.(works) });
};
