/** Asks the servers what an unfinished run waits for. Its events show neither the queue, nor whether enough people have approved. */
import {
  ifAllowed,
  listAll,
  OrchestrationError,
  runStatus,
  type OperationContext,
} from '../../orchestration/operations/index.ts';
import { awaitedRunIn, readRunFacts } from '../../orchestration/plans/engine/index.ts';
import { planRunKey } from '../../protocol/keys/index.ts';
import type { HistoryEntry } from './entries.ts';

export interface RunWaits {
  readonly awaitsApproval?: true;
  /** The run that this one is queued behind. */
  readonly waitsForRun?: string;
}

const awaitsApproval = async (context: OperationContext, plan: string, run: string): Promise<boolean> => {
  try {
    const status = await ifAllowed(runStatus(context, { plan, run }));
    return status?.steps.some(({ asks }) => asks !== undefined) === true;
  } catch (error) {
    if (error instanceof OrchestrationError && error.reason === 'not_found') return false;
    throw error;
  }
};

export const waitsOf = async (
  context: OperationContext,
  { plan, run, status }: HistoryEntry,
): Promise<RunWaits> => {
  if (run === undefined || status !== 'running') return {};
  const { client, timeoutMs } = context;
  const key = planRunKey(plan, run);
  const [runFuture, futuresBelow] = await Promise.all([
    ifAllowed(client.get(key, { timeoutMs })),
    listAll(client, `${key}/**`, { timeoutMs, values: true }),
  ]);
  const facts =
    runFuture && readRunFacts(new Map([runFuture, ...futuresBelow].map((future) => [future.key, future])));
  if (facts === undefined || facts.result !== undefined) return {};
  const waitsForRun = awaitedRunIn(facts.place);
  // The status of the steps needs all orders of the run, so it is read only if a step can ask.
  const mayAsk = facts.run.plan.steps.some(({ work }) => work.kind === 'approve');
  return {
    ...(mayAsk && (await awaitsApproval(context, plan, run)) && { awaitsApproval: true }),
    ...(waitsForRun !== undefined && { waitsForRun }),
  };
};
