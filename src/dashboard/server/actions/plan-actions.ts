/** Actions on runs of plans. Each one is a write that the command line makes, too. */
import { randomBytes } from 'node:crypto';
import { FuturestoreError, type Client } from '../../../client/index.ts';
import { nameOf } from '../../../orchestration/waits/index.ts';
import {
  answerGiven,
  answerTo,
  approvalKey,
  cancelledResult,
  planOfSteps,
  planOfWork,
  planResultKey,
  planRunKey,
  recordContentType,
  resumedRun,
  runIdAt,
  writePlanResult,
  writePlanRun,
  type PlanRun,
} from '../../../orchestration/plans/index.ts';
import type { ActionRequest } from '../../models/index.ts';
import { rangesText } from '../incidents/texts.ts';
import { lastWorkOf, type PlansPicture, type RunState } from '../views/plans-picture.ts';

export interface PlanActor {
  readonly client: Pick<Client, 'get' | 'batch' | 'resolve'>;
  /** As `realm:name`. */
  readonly principal: string;
  /** Cluster time. */
  nowMs(): number;
}

const timeoutMs = 30_000;

const runCalled = ({ byRun }: PlansPicture, run: string): RunState => {
  const state = byRun.get(run);
  if (state === undefined) throw new Error(`The run ${run} is no longer there.`);
  return state;
};

const begin = async (actor: PlanActor, run: PlanRun): Promise<string> => {
  const id = runIdAt(actor.nowMs(), randomBytes(6));
  const key = planRunKey(run.plan.name, id);
  await actor.client.resolve(key, writePlanRun(run), {
    ifAbsent: true,
    contentType: recordContentType,
    timeoutMs,
  });
  return id;
};

export const rerunNode = async (
  actor: PlanActor,
  plans: PlansPicture,
  { node, run, step: shown }: Extract<ActionRequest, { readonly name: 'rerun' }>,
): Promise<string> => {
  const last = lastWorkOf(plans, node);
  if (last === undefined)
    throw new Error(`Nothing is known that ${node} could do again: use futurestore run.`);
  const { step } = last;
  if (last.run.facts.id !== run || step.name !== shown)
    throw new Error(`${node} has done something else since you have seen this: look at it again.`);
  const plan = planOfSteps('rerun', [step], {});
  const id = await begin(actor, { plan, noop: false, skip: [] });
  return `${node} does it again, in the run ${id} of the plan rerun.`;
};

export const runAgents = async (actor: PlanActor, nodes: readonly string[]): Promise<string> => {
  const plan = planOfWork('run', { kind: 'agent', tags: [] }, nodes, {});
  const id = await begin(actor, { plan, noop: false, skip: [] });
  return `The agent of ${rangesText(nodes)} runs, in the run ${id} of the plan run.`;
};

export const cancelRun = async (actor: PlanActor, plans: PlansPicture, run: string): Promise<string> => {
  const { facts } = runCalled(plans, run);
  if (facts.result !== undefined) throw new Error(`The run ${run} had ended already.`);
  const result = cancelledResult(facts, `cancelled by ${nameOf(actor.principal)}`);
  const key = planResultKey(facts.plan, run);
  await actor.client.resolve(key, writePlanResult(result), { contentType: recordContentType, timeoutMs });
  return `The run ${run} is cancelled.`;
};

export const resumeRun = async (actor: PlanActor, plans: PlansPicture, run: string): Promise<string> => {
  const { facts, isAsItEnded } = runCalled(plans, run);
  if (facts.result === undefined) throw new Error(`The run ${run} goes on.`);
  if (!isAsItEnded) throw new Error(`Somebody has changed the run ${run} since it has ended.`);
  const id = await begin(actor, resumedRun(facts.run, run, facts.result));
  return `The run ${id} goes on where this one has ended.`;
};

export const answerStep = async (
  { client }: PlanActor,
  plans: PlansPicture,
  request: Extract<ActionRequest, { readonly name: 'approve' | 'refuse' }>,
): Promise<string> => {
  const { run, step } = request;
  const { facts, view } = runCalled(plans, run);
  const key = approvalKey(facts.plan, run, step);
  const before = await client.get(key, { timeoutMs });
  const isAsking = view().steps.find(({ name }) => name === step)?.asks !== undefined;
  const given = answerGiven(step, before);
  if (!isAsking || given !== '') throw new Error(`The step ${step} asks nothing now${given}.`);
  const refusal = request.name === 'refuse' ? request.reason : undefined;
  try {
    await client.batch([answerTo(key, before, refusal)], { timeoutMs });
  } catch (error) {
    if (!(error instanceof FuturestoreError && error.code === 'PRECONDITION_FAILED')) throw error;
    const answer = await client.get(key, { timeoutMs });
    throw new Error(`The step ${step} asks nothing now${answerGiven(step, answer)}.`, { cause: error });
  }
  return `The step ${step} is ${refusal === undefined ? 'approved' : 'refused'}.`;
};
