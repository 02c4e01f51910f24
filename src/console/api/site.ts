/** The endpoints for the caller, nodes, schedules, turns and events. */
import * as v from 'valibot';
import {
  clusterTime,
  listEvents,
  listNodes,
  listSchedules,
  listTurns,
  pauseSchedule,
  releaseTurn,
  removeSchedule,
  runSchedule,
} from '../../orchestration/operations/index.ts';
import { jsonEndpoint, type Endpoint } from './endpoint.ts';
import {
  described,
  emptyResponse,
  name,
  optionalText,
  reason,
  startedRun,
  text,
  texts,
  time,
  values,
} from './fields.ts';
import { page, pageSchema, pageQuery } from './paging.ts';
import { withRunLocation } from './runs.ts';

const scheduleParams = { schedule: name };

const pauseEndpoint = (verb: 'pause' | 'resume', summary: string): Endpoint =>
  jsonEndpoint(
    {
      name: `${verb}Schedule`,
      method: 'POST',
      path: `/schedules/:schedule/${verb}`,
      summary,
      params: scheduleParams,
      returns: emptyResponse,
    },
    async ({ person, params }) => {
      await pauseSchedule(person.context, params.schedule, verb === 'pause');
      return {};
    },
  );

export const siteEndpoints: readonly Endpoint[] = [
  jsonEndpoint(
    {
      name: 'getCaller',
      method: 'GET',
      path: '/me',
      summary: "Get the caller's name, and the plans that the caller's policies name",
      returns: v.object({ principal: text, mayStart: texts, mayFollow: texts }),
    },
    async ({ person }) => {
      const scope = await person.scope();
      const mayFollow = scope.followedPlans().toSorted();
      return {
        principal: person.principal,
        mayStart: mayFollow.filter((plan) => scope.mayStart(plan)),
        mayFollow,
      };
    },
  ),
  jsonEndpoint(
    {
      name: 'listNodes',
      method: 'GET',
      path: '/nodes',
      summary: 'List the nodes by name',
      query: pageQuery,
      returns: pageSchema(
        v.object({
          node: text,
          connection: text,
          status: text,
          detail: text,
          lastSeenMs: v.optional(time),
          takes: described(texts, 'The kinds of work that its relay accepts.'),
          facts: values,
        }),
      ),
    },
    async ({ person, query }) => {
      const { items, next } = page((await listNodes(person.context, [])).states, query, ({ node }) => node);
      return {
        items: items.map((state) => ({
          ...state,
          connection: state.connection.kind,
          takes: state.nodeRecord?.takes ?? [],
          facts: { ...state.nodeRecord?.facts },
        })),
        next,
      };
    },
  ),
  jsonEndpoint(
    {
      name: 'listSchedules',
      method: 'GET',
      path: '/schedules',
      summary: 'List the schedules by name',
      query: pageQuery,
      returns: pageSchema(
        v.object({
          name: text,
          plan: text,
          begins: described(text, 'The calendar, or the only time.'),
          zone: text,
          window: optionalText,
          by: text,
          isPaused: v.boolean(),
          nextMs: v.optional(time),
          problem: optionalText,
          last: v.optional(v.object({ run: text, outcome: optionalText })),
          leftOut: v.optional(
            described(v.object({ atMs: time, reason: text }), 'A later time at which no run started.'),
          ),
        }),
      ),
    },
    async ({ person: { context }, query }) =>
      page(await listSchedules(context, await clusterTime(context)), query, (one) => one.name),
  ),
  pauseEndpoint('pause', 'Pause a schedule'),
  pauseEndpoint('resume', 'Resume a paused schedule'),
  jsonEndpoint(
    {
      name: 'runSchedule',
      method: 'POST',
      path: '/schedules/:schedule/runs',
      summary: "Start a schedule's plan now, with the caller's permissions",
      params: scheduleParams,
      // A repeated request would start a second run, so an Idempotency-Key header is refused.
      idempotencyKey: 'refused',
      status: 201,
      returns: startedRun,
    },
    async ({ person, params, response }) =>
      withRunLocation(response, await runSchedule(person.context, params.schedule)),
  ),
  jsonEndpoint(
    {
      name: 'removeSchedule',
      method: 'DELETE',
      path: '/schedules/:schedule',
      summary: 'Remove a schedule',
      params: scheduleParams,
      returns: emptyResponse,
    },
    async ({ person, params }) => {
      await removeSchedule(person.context, params.schedule);
      return {};
    },
  ),
  jsonEndpoint(
    {
      name: 'listTurns',
      method: 'GET',
      path: '/turns',
      summary: 'List the nodes that hold a turn or wait for one, by turn and node',
      query: pageQuery,
      returns: pageSchema(
        v.object({
          turn: text,
          node: text,
          status: text,
          sinceMs: time,
          atMost: v.number(),
          detail: text,
          advice: optionalText,
        }),
      ),
    },
    async ({ person, query }) =>
      page(await listTurns(person.context), query, ({ turn, node }) => `${turn} ${node}`),
  ),
  jsonEndpoint(
    {
      name: 'releaseTurn',
      method: 'POST',
      path: '/turns/:turn/:node/release',
      summary: 'Release a turn that a node keeps or waits for',
      params: { turn: name, node: name },
      body: { reason },
      returns: emptyResponse,
    },
    async ({ person, params, body }) => {
      await releaseTurn(person.context, { ...params, ...body });
      return {};
    },
  ),
  jsonEndpoint(
    {
      name: 'listEvents',
      method: 'GET',
      path: '/events',
      summary: 'List who started, approved, refused or cancelled runs, oldest first',
      query: {
        limit: pageQuery.limit,
        after: v.optional(
          described(text, 'The id of an event, or `start`. Default: only the newest events.'),
        ),
      },
      returns: v.object({
        items: v.array(
          v.object({
            id: text,
            atMs: time,
            kind: text,
            by: text,
            plan: optionalText,
            run: optionalText,
            step: optionalText,
            node: optionalText,
            outcome: optionalText,
          }),
        ),
        missed: described(v.number(), 'How many events after `after` the servers no longer have.'),
        isRewound: described(v.boolean(), 'The cluster was restored to a time before `after`.'),
      }),
    },
    async ({ person, query }) => {
      const { events, ...rest } = await listEvents(person.context, query);
      return { items: events, ...rest };
    },
  ),
];
