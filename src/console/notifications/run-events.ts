/** Notifications for the servers' events: a run has failed, or asks for approval. */
import { namesText } from '../../lib/values/index.ts';
import { ifAllowed, type StoreReader } from '../../orchestration/operations/index.ts';
import {
  isResultOfLoop,
  parseStepName,
  autoRerunPlanName,
  type PlanResult,
} from '../../orchestration/plans/model/index.ts';
import { readPlanResult } from '../../orchestration/plans/records/index.ts';
import type { RunEvent } from '../../protocol/events/index.ts';
import type { Future } from '../../protocol/index.ts';
import { planResultKey, planRunKey } from '../../protocol/keys/index.ts';
import { notificationId, pagePathOf, type Notification } from './notification.ts';

const timeoutMs = 10_000;
const namesInTextMax = 5;
const namesInDataMax = 100;

const isFailure = (outcome: string): boolean =>
  !['changed', 'unchanged', 'skipped', 'cancelled'].includes(outcome);

/** The names of a run's failed steps and nodes. */
interface Failures {
  readonly steps: readonly string[];
  readonly nodes: readonly string[];
}

const failuresOf = (result: PlanResult): Failures => {
  const steps: string[] = [];
  const nodes = new Set<string>();
  for (const { name, outcome, leftOut: failedOrSkippedNodes } of result.steps.filter(
    (step) => !isResultOfLoop(step),
  )) {
    if (isFailure(outcome)) steps.push(name);
    for (const [node, nodeResult] of Object.entries(failedOrSkippedNodes))
      if (isFailure(nodeResult.outcome)) nodes.add(node);
  }
  // A step that has failed for several nodes of a loop is named once.
  const copies = Map.groupBy(steps, (name) => parseStepName(name).shared);
  return {
    steps: [...copies].flatMap(([shared, names]) => (names.length > 1 ? shared : names)),
    nodes: [...nodes],
  };
};

/** Undefined if the result is unreadable or cut, or has been replaced since the run ended. */
const readFailures = (resultFuture: Future | undefined, endedAtMs: number): Failures | undefined => {
  if (resultFuture?.value === undefined || resultFuture.changedAtMs !== endedAtMs) return undefined;
  const parsed = readPlanResult(resultFuture.value);
  return parsed.ok && parsed.value.isCut !== true ? failuresOf(parsed.value) : undefined;
};

/** For example ' in step deploy on web1, web2'. */
const failuresText = ({ steps, nodes }: Failures): string => {
  let text = '';
  if (steps.length > 0)
    text += ` in ${steps.length === 1 ? 'step' : 'steps'} ${namesText(steps.slice(0, namesInTextMax), steps.length)}`;
  if (nodes.length > 0) text += ` on ${namesText(nodes.slice(0, namesInTextMax), nodes.length)}`;
  return text;
};

const failuresData = ({ steps, nodes }: Failures): Notification['data'] => ({
  failed_steps: steps.slice(0, namesInDataMax),
  failed_nodes: nodes.slice(0, namesInDataMax),
  failed_node_count: nodes.length,
});

/** Undefined for other kinds of event. Failed steps and nodes are named if the run is still stored and is not sensitive. */
export const notificationOfEvent = async (
  client: Pick<StoreReader, 'get'>,
  { id, kind, atMs, plan, run, step = '', outcome = '' }: RunEvent,
): Promise<Notification | undefined> => {
  const hasFailed = kind === 'ended' && (outcome === 'failed' || outcome === 'timed_out');
  const needsApproval = kind === 'asked';
  if (!hasFailed && !needsApproval) return undefined;
  if (plan === undefined || run === undefined) return undefined;
  // Skip failed automatic reruns: like other failed Puppet runs, they are reported as incidents.
  if (plan === autoRerunPlanName && hasFailed) return undefined;

  const runFuture = await ifAllowed(client.get(planRunKey(plan, run), { timeoutMs }));
  // A run's id can be used again, so a future that is newer than the event belongs to another run.
  const startedBy = runFuture !== undefined && runFuture.changedAtMs <= atMs ? runFuture.producer : undefined;
  const common = { id: notificationId('event', id, atMs), atMs, path: pagePathOf('plans', plan, run) };
  const data = { plan, run, ...(startedBy !== undefined && { started_by: startedBy }) };
  const subject = startedBy === undefined ? `Run ${run}` : `Run ${run}, started by ${startedBy},`;
  if (needsApproval)
    return {
      ...common,
      type: 'approval.requested',
      title: `${plan} needs approval`,
      text: `${subject} is waiting for approval of step ${step}.`,
      data: { ...data, step },
    };

  const resultFuture = await ifAllowed(client.get(planResultKey(plan, run), { timeoutMs }));
  const failures = readFailures(resultFuture, atMs);
  const outcomeText = outcome === 'failed' ? 'failed' : 'timed out';
  const where = failures === undefined ? '' : failuresText(failures);
  return {
    ...common,
    type: 'run.failed',
    title: `${plan} ${outcomeText}`,
    text: `${subject} ${outcomeText}${where}.`,
    data: { ...data, outcome, ...(failures !== undefined && failuresData(failures)) },
  };
};
