/**
 * Gives API clients the dashboard's views and actions, for whatever has no endpoint of its own. A topic names what a page shows, a view is
 * the data for it, and a person's source computes views from a live copy of the cluster's data.
 */
import * as v from 'valibot';
import { anySignal } from '../../lib/signals/index.ts';
import { actionSchema, problemOfTopic, topicSchema } from '../../dashboard/index.ts';
import type { ClusterSource, Topic } from '../../dashboard/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { HttpError } from '../http/problems.ts';
import { jsonEndpoint, type Endpoint } from './endpoint.ts';
import { described, text } from './fields.ts';

type FollowedTopic = ReturnType<ClusterSource['follow']>;
type View = NonNullable<ReturnType<FollowedTopic['view']>>;

const loadTimeoutMs = 30_000;

/** Follows the topic until its view has loaded, and returns that view. */
const loadView = async (source: ClusterSource, topic: Topic, signal: AbortSignal): Promise<View> => {
  const followed = source.follow(topic);
  // Ends the loop's current wait, when the data changes or the deadline passes.
  let wake = (): void => undefined;
  const unwatch = source.watch(() => wake());
  const deadline = anySignal([signal, AbortSignal.timeout(loadTimeoutMs)]);
  deadline.addEventListener('abort', () => wake());
  try {
    while (!deadline.aborted) {
      const view = followed.view();
      if (view !== undefined) return view;
      await new Promise<void>((resolve) => (wake = resolve));
    }
    throw new HttpError(
      503,
      `the servers did not deliver the data within ${loadTimeoutMs / 1000} s: try again`,
    );
  } finally {
    unwatch();
    followed.close();
  }
};

export const pageEndpoints: readonly Endpoint[] = [
  jsonEndpoint(
    {
      name: 'getView',
      method: 'POST',
      path: '/views',
      summary: 'Get what a page shows, such as incidents, waits or servers',
      body: { topic: topicSchema },
      returns: described(
        v.looseObject({ kind: text }),
        'Its fields follow the pages, and can change in any release.',
      ),
    },
    async ({ person, body: { topic }, signal }) => {
      const problem = problemOfTopic(topic);
      if (problem !== undefined) throw new HttpError(400, problem);
      const view = await loadView(person.source(), topic, signal);
      if (view.kind === 'not-shown') throw new HttpError(404, view.reason);
      return { ...view };
    },
  ),
  jsonEndpoint(
    {
      name: 'act',
      method: 'POST',
      path: '/actions',
      summary: "Do what a page's button does, such as writing a note on an incident",
      body: { action: actionSchema },
      idempotencyKey: 'refused',
      returns: v.object({ text: described(text, 'What was done.') }),
    },
    async ({ person, body: { action }, signal }) => {
      const source = person.source();
      // Wait until the runs are loaded, because actions look them up. The view itself is not needed, so it has no rows.
      await loadView(source, { kind: 'plan-runs', window: { from: 0, count: 0 } }, signal);
      try {
        return await source.act(action);
      } catch (error) {
        // Actions refuse with a plain `Error`. Its subclasses are store errors or bugs, which the router handles.
        const isRefusal =
          error instanceof Error && !(error instanceof FuturestoreError) && error.name === 'Error';
        throw isRefusal ? new HttpError(409, error.message) : error;
      }
    },
  ),
];
