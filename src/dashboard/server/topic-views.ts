/**
 * Computes the view (the data to render) of a topic that a page subscribes to. Most views need only the common snapshot of the cluster.
 * Some load data of their own: a single future, a page of keys, the output of orders, and a run's entry in the history.
 */
import { pause } from '../../lib/waiting/index.ts';
import type { Topic } from '../models/index.ts';
import type { Rights } from './actions/rights.ts';
import { FollowedArchive, type RunArchive } from './facts/followed-archive.ts';
import { FollowedKeys, type SubscribeClient } from './facts/followed-keys.ts';
import { readKeyPage, type KeyPage } from './facts/key-page.ts';
import { KeySearch } from './facts/key-search.ts';
import { staleReader, type PollClient } from './facts/polling.ts';
import type { ViewResult } from './source.ts';
import { FollowedOutput, type FollowedOutputOptions } from './facts/followed-output.ts';
import { clusterView } from './views/cluster.ts';
import { futureView, type KnownFuture } from './views/future.ts';
import { incidentsView, incidentView } from './views/incidents.ts';
import { outputView } from './views/output.ts';
import { planNetView } from './views/plan-net.ts';
import { planRunsView, planRunView } from './views/plans.ts';
import { rerunsView } from './views/reruns.ts';
import { schedulesView } from './views/schedules.ts';
import { turnsView } from './views/turns.ts';
import { waitsView, waitView } from './views/waits.ts';
import { approvalsView } from './views/approvals.ts';
import { flowView } from './views/flow.ts';
import { keysView } from './views/keys.ts';
import { nodesView, nodeView } from './views/nodes.ts';
import { nowView } from './views/now.ts';
import type { Snapshot } from './views/snapshot.ts';
import { viewerView } from './views/viewer.ts';

interface Viewer {
  readonly principal: string;
  readonly rights: Rights;
}

type Options = FollowedOutputOptions & {
  readonly client: SubscribeClient & PollClient;
  /** Only a console has a history. */
  readonly archive: RunArchive | undefined;
  /** Undefined until the first request for the viewer's rights has finished. */
  readonly viewer: () => Viewer | undefined;
};

/** A page of keys is polled, because a subscription would deliver all matching keys, with their values. */
const keysPollMs = 5000;
const rightsWaitMs = 100;

/**
 * Keeps the topic's data current until the signal aborts. Returns a function that computes the view, or undefined while data is loading.
 */
export const followTopic = (
  topic: Topic,
  options: Options,
): ((snapshot: Snapshot) => ViewResult | undefined) => {
  const latestFuture = topic.kind === 'future' ? followFuture(topic.key, options) : undefined;
  const latestKeyPage = topic.kind === 'keys' ? pollKeyPage(topic, options) : undefined;
  // This reads nothing until the output view requests it.
  const output = new FollowedOutput(options);
  const { archive: history } = options;
  const isOfRun = topic.kind === 'plan-run' || topic.kind === 'output';
  const archive =
    isOfRun && history ? new FollowedArchive(topic, { ...options, archive: history }) : undefined;
  return (snapshot) =>
    viewOf(snapshot, topic, {
      knownFuture: latestFuture?.(),
      keyPage: latestKeyPage?.(),
      output,
      archive,
      viewer: options.viewer(),
    });
};

/** Returns the latest data, or undefined while it is loading. */
type Latest<Data> = () => Data | undefined;

const followFuture = (key: string, { client, changed, signal }: Options): Latest<KnownFuture> => {
  let knownFuture: KnownFuture | undefined;
  const subscription = new FollowedKeys({
    client,
    // If a sensitive value is withheld, a subscription to its key is denied. One to a pattern reports the future without it.
    patterns: [key, key.replace(/^[^/]+/, '*')],
    read: (future) => future,
    put: (changedKey, future) => {
      if (changedKey === key) knownFuture = future ?? 'absent';
    },
    changed: () => {
      // Loading is complete when the subscription is denied or has caught up. If no future has arrived by then, there is none to show.
      if (subscription.isComplete) {
        const isDenied = subscription.pattern === undefined;
        if (isDenied) knownFuture = 'hidden';
        else knownFuture ??= 'absent';
      }
      changed();
    },
    signal,
  });
  return () => knownFuture;
};

const pollKeyPage = (
  topic: Extract<Topic, { readonly kind: 'keys' }>,
  { client, viewer, changed, signal }: Options,
): Latest<KeyPage> => {
  let keyPage: KeyPage | undefined;
  const search = new KeySearch();
  const pollUntilAborted = async (): Promise<void> => {
    while (!signal.aborted) {
      const rights = viewer()?.rights;
      if (rights === undefined) {
        await pause(rightsWaitMs, signal);
        continue;
      }
      const listablePatterns = rights.allowed?.('list');
      keyPage = await readKeyPage(staleReader(client), topic, listablePatterns, search);
      changed();
      const isSearching = keyPage.searchedCount !== undefined;
      if (!isSearching) await pause(keysPollMs, signal);
    }
  };
  void pollUntilAborted();
  return () => keyPage;
};

/** Data that is loaded for a single followed topic. */
interface TopicData {
  readonly knownFuture: KnownFuture | undefined;
  readonly keyPage: KeyPage | undefined;
  readonly viewer: Viewer | undefined;
  readonly output: FollowedOutput;
  readonly archive: FollowedArchive | undefined;
}

const viewOf = (
  snapshot: Snapshot,
  topic: Topic,
  { knownFuture, keyPage, viewer, output, archive }: TopicData,
): ViewResult | undefined => {
  if (archive?.isLoading === true) return undefined;
  switch (topic.kind) {
    case 'viewer':
      return viewer && viewerView(snapshot, viewer.principal, viewer.rights);
    case 'approvals':
      return approvalsView(snapshot, topic);
    case 'keys':
      return keyPage && keysView(snapshot, keyPage);
    case 'flow':
      return flowView(snapshot, topic);
    case 'reruns':
      return snapshot.facts.reruns.isLoaded ? rerunsView(snapshot, topic) : undefined;
    case 'now':
      return nowView(snapshot, topic.window);
    case 'incidents':
      return incidentsView(snapshot, topic);
    case 'incident':
      return incidentView(snapshot, topic);
    case 'waits':
      return waitsView(snapshot, topic);
    case 'wait':
      return waitView(snapshot, topic);
    case 'nodes':
      return nodesView(snapshot, topic);
    case 'node':
      return nodeView(snapshot, topic);
    case 'future':
      return knownFuture === undefined ? undefined : futureView(snapshot, topic, knownFuture);
    case 'cluster':
      return clusterView(snapshot);
    case 'plan-runs':
      return planRunsView(snapshot, topic);
    case 'schedules':
      return schedulesView(snapshot, topic);
    case 'turns':
      return turnsView(snapshot, topic);
    case 'plan-run':
      return planRunView(snapshot, topic, archive?.run);
    case 'output':
      return outputView(snapshot, topic, output, archive);
    case 'plan-net':
      return planNetView(snapshot, topic);
    case 'net-game':
      return { kind: 'not-shown', reason: 'To play a net, run futurestore net simulate FILE --browser.' };
    default:
      return topic satisfies never;
  }
};
