/** Starts a wait for reruns. It is a run of one `wait_for_reruns` step, so it behaves like that step in any plan. */
import {
  defaultTimeoutMs,
  reconnectMs,
  rerunWaitPlanName,
  type RerunWaitWork,
} from '../../plans/model/index.ts';
import { planOfWork } from '../../plans/engine/index.ts';
import { selectNodes, selectProducers } from '../../plans/language/index.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, OrchestrationError } from '../errors.ts';
import { launchRun, type StartedRun } from '../runs/start.ts';
import { knownNodes } from './known-nodes.ts';
import { selectAmong, selectFetchingData } from './selection.ts';

export interface RerunWaitRequest {
  /** Selectors of the producers. */
  readonly from: readonly string[];
  /** Selectors. Absent or empty: all nodes that use something from the producers. */
  readonly consumers?: readonly string[] | undefined;
  readonly timeoutMs?: number | undefined;
}

export const startRerunWait = async (
  context: OperationContext,
  request: RerunWaitRequest,
): Promise<StartedRun> => {
  const { from, consumers = [] } = request;
  if (request.timeoutMs !== undefined) checkPositive('timeoutMs', request.timeoutMs);
  if (from.length === 0)
    throw new OrchestrationError('invalid_request', 'no producer is named: name at least one');
  const known = await knownNodes(context.client, context.timeoutMs);
  const { selected } = await selectFetchingData(context, {}, (data) =>
    selectProducers(from, (selectors) => selectNodes(selectors, known, data)),
  );
  if (!selected.ok) throw new OrchestrationError('invalid_request', selected.problems.join('; '));
  const work: RerunWaitWork = {
    kind: 'reruns',
    producers: selected.nodes,
    ...(consumers.length > 0 && { consumers: await selectAmong(context, consumers, known) }),
  };
  const timeoutMs = request.timeoutMs ?? defaultTimeoutMs({ work });
  // The plan's own timeout ends the run even if the step never starts.
  const plan = {
    ...planOfWork(rerunWaitPlanName, work, [], { timeoutMs }),
    timeoutMs: timeoutMs + reconnectMs,
  };
  return launchRun(context, { plan, noop: false, skip: [] }, { known });
};
