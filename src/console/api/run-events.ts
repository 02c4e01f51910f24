/** Follows a run as server-sent events. Each event has the whole status, so a client that reconnects has missed nothing. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import * as v from 'valibot';
import { watchRun } from '../../orchestration/operations/index.ts';
import { jsonText } from '../../orchestration/plans/model/index.ts';
import { httpErrorOf, problemOf } from '../http/problems.ts';
import { streamEndpoint, type Endpoint } from './endpoint.ts';
import { runJson, findVisibleRun, runParams, runSchema } from './runs.ts';

/** Proxies close a connection that is silent for a minute. */
const keepAliveMs = 15_000;
/** An empty comment in the event stream, which clients ignore. */
const keepAliveComment = ':\n\n';
/** The pause between two events. The status of thousands of nodes is large, and changes often. */
const pauseMs = 250;

export const runEvents: Endpoint = streamEndpoint(
  {
    name: 'followRun',
    method: 'GET',
    path: '/runs/:run/events',
    summary:
      'Follow a run: the events `status`, and finally `end`, have the data of getRun; `problem` has an error',
    params: runParams,
    returns: ['text/event-stream'],
  },
  async ({ person, params, response, signal }) => {
    const address = await findVisibleRun(person, params.run);
    response
      .writeHead(200, { 'Content-Type': 'text/event-stream', 'X-Accel-Buffering': 'no' })
      .flushHeaders();
    const send = (event: string, data: unknown): boolean =>
      response.write(`event: ${event}\ndata: ${jsonText(data)}\n\n`);
    const timer = setInterval(() => {
      if (!response.writableNeedDrain) response.write(keepAliveComment);
    }, keepAliveMs);
    try {
      for await (const status of watchRun(person.context, address, signal)) {
        const hasEnded = status.outcome !== undefined;
        // Parsing drops the fields that are not part of the API.
        const data = v.parse(runSchema, runJson(status));
        const hasBufferSpace = send(hasEnded ? 'end' : 'status', data);
        if (!hasBufferSpace) await once(response, 'drain', { signal });
        if (!hasEnded) await sleep(pauseMs, undefined, { signal });
      }
    } catch (error) {
      const httpError = httpErrorOf(error);
      if (httpError === undefined || signal.aborted) throw error;
      send('problem', problemOf(httpError));
    } finally {
      clearInterval(timer);
    }
    response.end();
  },
);
