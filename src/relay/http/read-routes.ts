/** The handlers with which local programs read, await and watch futures. */
import type { Future } from '../../protocol/index.ts';
import { FuturestoreError, limits } from '../../protocol/index.ts';
import { answerJson } from './answers.ts';
import { availableRequest, awaitRequest, prefetchRequest } from './bodies.ts';
import { callOptions, defaultTimeoutMs, timeoutOf } from './call.ts';
import type { Call, RelayServices } from './call.ts';
import { booleanParameter, decodePath, numberParameter, startParameter } from './incoming.ts';
import { lookUp, lookupRequest } from './lookup-route.ts';
import { writeWatch } from './watch.ts';

export const get = async (relay: RelayServices, call: Call): Promise<void> => {
  const key = decodePath(call.rest);
  const stale = booleanParameter(call.query, 'stale');
  const { future, fromCache } = await relay.reads.get(key, stale, callOptions(call, timeoutOf(call.query)));
  if (future === undefined) {
    const text = `there is no key ${key}: wait for it with await`;
    throw new FuturestoreError('NOT_FOUND', text);
  }
  answerJson(call.response, 200, {
    future: relay.formatFuture(future, /* revealSensitive */ true),
    ...(fromCache && { from: 'cache' }),
  });
};

export const list = async (relay: RelayServices, call: Call): Promise<void> => {
  const { query } = call;
  const after = query.get('after');
  const limit = numberParameter(query, 'limit', limits.listPageFuturesMax);
  const pattern = query.get('pattern') ?? '**';
  const page = await relay.uplink.client.list(pattern, {
    ...callOptions(call, timeoutOf(query)),
    values: booleanParameter(query, 'values'),
    ...(after !== null && { after }),
    ...(limit !== undefined && { limit }),
  });
  relay.corrections.listed(pattern, page, after ?? '');
  answerJson(call.response, 200, {
    futures: page.futures.map((future) => relay.formatFuture(future, /* revealSensitive */ false)),
    ...(page.next !== undefined && { next: page.next }),
  });
};

/** A Puppet server reads values for the node whose catalog it is compiling, with that node's permissions. */
export const lookup = async (relay: RelayServices, call: Call): Promise<void> => {
  const lookupBody = lookupRequest(await relay.bodies.json(call.request));
  const found = await lookUp(
    relay.uplink.client,
    lookupBody,
    callOptions(call, lookupBody.timeout_ms ?? defaultTimeoutMs),
  );
  relay.corrections.listed(
    lookupBody.key ?? lookupBody.pattern ?? '',
    found,
    lookupBody.key === undefined ? lookupBody.after : '',
  );
  answerJson(call.response, 200, {
    ...found,
    futures: found.futures.map((future) => relay.formatFuture(future, /* revealSensitive */ false)),
  });
};

export const waits = async (relay: RelayServices, call: Call): Promise<void> => {
  const { query } = call;
  const after = query.get('after');
  const limit = numberParameter(query, 'limit', limits.listPageFuturesMax);
  const page = await relay.uplink.client.waits(query.get('pattern') ?? '**', {
    ...callOptions(call, timeoutOf(query)),
    ...(after !== null && { after }),
    ...(limit !== undefined && { limit }),
  });
  answerJson(call.response, 200, {
    awaits: page.awaits.map(({ sinceMs, ...open }) => ({ ...open, since: new Date(sinceMs).toISOString() })),
    ...(page.next !== undefined && { next: page.next }),
    // The servers that did not respond, and whose awaits are therefore missing.
    silent: page.silent,
  });
};

/** Throws if this relay cannot decrypt a sealed value, because a program that awaits a key needs its value. */
const formatAwaited = (
  relay: RelayServices,
  futures: readonly Future[],
): readonly Record<string, unknown>[] => {
  for (const { sealed } of futures)
    if (sealed?.problem !== undefined) throw new FuturestoreError('SEALED', sealed.problem);
  return futures.map((future) => relay.formatFuture(future, /* revealSensitive */ true));
};

export const awaitKeys = async (relay: RelayServices, call: Call): Promise<void> => {
  const body = awaitRequest(await relay.bodies.json(call.request));
  // A request with `pattern` or `at_least` is parsed into `what`, and gets all matches.
  if ('what' in body) {
    const { alternatives, futures, fromCache } = await relay.reads.awaitMany(
      body.what,
      body.options,
      callOptions(call, body.timeoutMs),
    );
    answerJson(call.response, 200, {
      ...(alternatives !== undefined && { alternatives }),
      futures: formatAwaited(relay, futures),
      ...(fromCache && { from: 'cache' }),
    });
    return;
  }
  // Any other request gets the first alternative (a set of keys) whose values are all there.
  const { alternatives, leastGeneration } = body;
  const { alternative, futures, fromCache } = await relay.reads.await(
    alternatives,
    leastGeneration,
    callOptions(call, body.timeoutMs),
  );
  answerJson(call.response, 200, {
    alternative,
    futures: formatAwaited(relay, futures),
    ...(fromCache && { from: 'cache' }),
  });
};

/** Reports which of several sets of keys could be awaited without blocking. */
export const available = async (relay: RelayServices, call: Call): Promise<void> => {
  const { alternatives, timeoutMs } = availableRequest(await relay.bodies.json(call.request));
  // Not `callOptions`, which would raise a timeout of 0 to 1 ms. Here 0 means not to wait.
  const options = timeoutMs === undefined ? { signal: call.signal } : { signal: call.signal, timeoutMs };
  answerJson(call.response, 200, await relay.reads.available(alternatives, options));
};

export const prefetch = async (relay: RelayServices, call: Call): Promise<void> => {
  relay.follower.follow(prefetchRequest(await relay.bodies.json(call.request)));
  answerJson(call.response, 202, {});
};

const serveWatch = async (relay: RelayServices, call: Call, isForMirror: boolean): Promise<void> => {
  const patterns = call.query.getAll('pattern');
  if (patterns.length === 0)
    throw new FuturestoreError('INVALID_ARGUMENT', 'at least one pattern parameter is required');
  const { watches } = relay;
  if (watches.inUse >= watches.max) {
    const text = `the relay has ${watches.inUse} open watches, and the limit is ${watches.max}: close some before opening more`;
    throw new FuturestoreError('TOO_MANY_REQUESTS', text);
  }
  const from = startParameter(call.query);
  const subscription = relay.uplink.client.subscribe(patterns, {
    from,
    signal: call.signal,
    markStates: isForMirror,
  });
  watches.inUse += 1;
  try {
    const onEvent = relay.corrections.watcher(patterns, from === 'present');
    const format = (future: Future) => relay.formatFuture(future, /* revealSensitive */ isForMirror);
    await writeWatch(call.response, subscription, format, call.signal, {
      onEvent,
      onError: (error) => relay.corrections.patternsFailed(patterns, error),
      connectionError: () => (relay.uplink.connected === undefined ? relay.uplink.lastError : undefined),
    });
  } finally {
    watches.inUse -= 1;
  }
};

export const watch = (relay: RelayServices, call: Call): Promise<void> =>
  serveWatch(relay, call, /* isForMirror */ false);

/** A watch from which a program can keep an exact copy. The relay holds no copy itself, so it needs no more memory than for a watch. */
export const mirror = (relay: RelayServices, call: Call): Promise<void> =>
  serveWatch(relay, call, /* isForMirror */ true);
