/** The endpoints that read, cancel and resume runs. */
import type { ServerResponse } from 'node:http';
import * as v from 'valibot';
import {
  cancelRun,
  listPlanRuns,
  OrchestrationError,
  readOutput,
  resumeRun,
  runStatus,
  runWithId,
  type RunAddress,
  type RunStatus,
} from '../../orchestration/operations/index.ts';
import { planResultKey } from '../../protocol/keys/index.ts';
import { FutureRejectedError } from '../../client/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { Person } from '../people/person.ts';
import { apiRoot, jsonEndpoint, type Endpoint } from './endpoint.ts';
import {
  iteration,
  described,
  name,
  optionalText,
  reason,
  startedRun,
  text,
  time,
  wholeNumber,
  windowMs,
} from './fields.ts';
import { page, pageSchema, pageQuery } from './paging.ts';

const status = described(text, 'running, ok, failed, timed_out or cancelled.');

const waitsForRun = v.optional(
  described(text, 'The run that this one is queued behind. Its status is then running.'),
);

export const runSchema = v.object({
  plan: text,
  run: text,
  status,
  cause: v.optional(described(text, 'Why the run did not succeed.')),
  noop: v.boolean(),
  resumes: v.optional(described(text, 'The run that this one continues.')),
  waitsForRun,
  startedAtMs: time,
  endedAtMs: v.optional(time),
  steps: v.array(
    v.object({
      name: text,
      status: text,
      reason: optionalText,
      isLoop: v.optional(
        described(v.boolean(), "The step has for_each. Each target sums up that node's steps, which follow."),
      ),
      iteration,
      asks: v.optional(described(text, 'The question, while the step waits for approval.')),
      waitsForRun: v.optional(described(text, 'The run that keeps the step from starting.')),
      targets: v.array(
        v.object({
          node: text,
          status: text,
          reason: optionalText,
          step: v.optional(described(text, 'For a node that is inside a loop now: the step that it is at.')),
          isDoneEarlier: v.optional(
            described(v.boolean(), 'An earlier run did the work, and this one skipped it.'),
          ),
          attempt: v.number(),
          exitCode: v.optional(v.number()),
          data: v.optional(described(v.unknown(), "A task's result, unless it is large.")),
        }),
      ),
    }),
  ),
});

export const runJson = (run: RunStatus): RunStatus & { readonly status: string } => ({
  ...run,
  status: run.outcome ?? 'running',
});

export const runParams = { run: name };

/** Finds a run by its id. A run that the caller may not see gets the same error as one that does not exist. */
export const findVisibleRun = async ({ context }: Person, id: string): Promise<RunAddress> => {
  const found = await runWithId(context.client, id, context.timeoutMs);
  if (found !== undefined) return { plan: found.plan, run: found.run };
  throw new OrchestrationError(
    'not_found',
    `no run ${id} is visible to you: older runs are under ${apiRoot}/history`,
  );
};

export const withRunLocation = (response: ServerResponse, started: RunAddress): RunAddress => {
  response.setHeader('Location', `${apiRoot}/runs/${encodeURIComponent(started.run)}`);
  return started;
};

const waitForEnd = async (
  { client }: Person,
  { plan, run }: RunAddress,
  seconds: number,
  signal: AbortSignal,
): Promise<void> => {
  try {
    await client.await(planResultKey(plan, run), { timeoutMs: seconds * 1000, signal });
  } catch (error) {
    // A rejected result is not an error here: it means that the run was cancelled.
    if (!(error instanceof FutureRejectedError) && !hasErrorCode(error, 'TIMED_OUT')) throw error;
  }
};

export const runEndpoints: readonly Endpoint[] = [
  jsonEndpoint(
    {
      name: 'listRuns',
      method: 'GET',
      path: '/runs',
      summary: 'List the runs that the servers still have, newest first',
      query: { plan: v.optional(name), ...pageQuery },
      returns: pageSchema(
        v.object({
          plan: text,
          run: text,
          status,
          cause: optionalText,
          waitsForRun,
          by: text,
          startedAtMs: time,
          endedAtMs: v.optional(time),
        }),
      ),
    },
    async ({ person, query }) => {
      const runs = await listPlanRuns(person.context, query.plan);
      const { items, next } = page(
        runs,
        query,
        ({ startedAt, plan, run }) => `${startedAt} ${plan} ${run}`,
        'descending',
      );
      return {
        items: items.map((run) => ({
          ...run,
          status: run.outcome ?? 'running',
          startedAtMs: Date.parse(run.startedAt),
          endedAtMs: run.endedAt === undefined ? undefined : Date.parse(run.endedAt),
        })),
        next,
      };
    },
  ),
  jsonEndpoint(
    {
      name: 'getRun',
      method: 'GET',
      path: '/runs/:run',
      summary: 'Get the status of a run, or wait for its end',
      params: runParams,
      query: {
        wait: v.optional(
          described(wholeNumber(0, 60), 'Respond when the run has ended, or after this many seconds.'),
        ),
      },
      returns: runSchema,
    },
    async ({ person, params, query: { wait = 0 }, signal }) => {
      const address = await findVisibleRun(person, params.run);
      if (wait > 0) await waitForEnd(person, address, wait, signal);
      return runJson(await runStatus(person.context, address));
    },
  ),
  jsonEndpoint(
    {
      name: 'getOutput',
      method: 'GET',
      path: '/runs/:run/output/:node',
      summary: 'Get what a node has printed in a run',
      params: { ...runParams, node: name },
      returns: v.object({
        outputs: v.array(
          v.object({
            step: text,
            phase: v.optional(described(v.picklist(['reboot', 'check']), "Absent for the step's own work.")),
            attempt: v.number(),
            text,
            omittedBytes: described(v.number(), 'How much the node no longer has.'),
            isComplete: v.boolean(),
          }),
        ),
        isOffline: described(v.boolean(), "The node's relay did not respond, so output is missing."),
      }),
    },
    async ({ person, params: { run, node } }) => {
      const address = await findVisibleRun(person, run);
      const { steps } = await runStatus(person.context, address);
      // `readOutput` treats the name as a selector, which could match many nodes, so only an exact target is accepted.
      if (!steps.some(({ targets }) => targets.some((target) => target.node === node)))
        throw new OrchestrationError('not_found', `${node} is not a target of run ${run}`);
      const { outputs, offlineNodes } = await readOutput(person.context, address, { nodes: [node] });
      return { outputs, isOffline: offlineNodes.length > 0 };
    },
  ),
  jsonEndpoint(
    {
      name: 'cancelRun',
      method: 'POST',
      path: '/runs/:run/cancel',
      summary: 'Cancel a run',
      params: runParams,
      body: { reason: v.optional(reason) },
      returns: v.object({
        cancelled: described(v.boolean(), 'False if the run had already ended.'),
        missedCleanups: v.optional(
          described(v.array(text), 'The steps with always that did not run to the end.'),
        ),
      }),
    },
    async ({ person, params, body }) =>
      cancelRun(person.context, await findVisibleRun(person, params.run), body.reason),
  ),
  jsonEndpoint(
    {
      name: 'resumeRun',
      method: 'POST',
      path: '/runs/:run/resume',
      summary: 'Start a run with the work that did not succeed in this one',
      params: runParams,
      body: { windowMs },
      idempotencyKey: 'honoured',
      status: 201,
      returns: startedRun,
    },
    async ({ person, params, body, idempotencyKey, response }) =>
      withRunLocation(
        response,
        await resumeRun(person.context, await findVisibleRun(person, params.run), {
          ...body,
          idempotencyKey,
        }),
      ),
  ),
];
