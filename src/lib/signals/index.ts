/**
 * Combines abort signals, and releases the result when its work ends. `AbortSignal.any` leaves that to a full garbage collection, so
 * a long-lived source would meanwhile hold an entry for each call.
 */

type Sources = readonly (AbortSignal | undefined)[];

const followersBySource = new WeakMap<AbortSignal, Set<AbortController>>();

/** A source gets one listener for all its followers, because Node.js warns of more than ten. */
const followersOf = (source: AbortSignal): Set<AbortController> => {
  const known = followersBySource.get(source);
  if (known !== undefined) return known;
  const followers = new Set<AbortController>();
  followersBySource.set(source, followers);
  source.addEventListener('abort', () => followers.forEach((one) => one.abort(source.reason)), {
    once: true,
  });
  return followers;
};

/** Programs in JavaScript may give null for a source, as they do to `fetch`. */
const follow = (sources: Sources): { readonly signal: AbortSignal; readonly release: () => void } => {
  const follower = new AbortController();
  const release = (): void => {
    for (const source of sources) if (source) followersBySource.get(source)?.delete(follower);
  };
  const aborted = sources.find((source) => source?.aborted);
  if (aborted !== undefined) follower.abort(aborted.reason);
  else for (const source of sources) if (source) followersOf(source).add(follower);
  return { signal: follower.signal, release };
};

/** For sources of which one is certain to abort in the end. The others then forget the result. */
export const anySignal = (sources: Sources): AbortSignal => {
  const { signal, release } = follow(sources);
  signal.addEventListener('abort', release, { once: true });
  return signal;
};

/** Gives `work` a signal that aborts with any of the sources, until the work has finished. */
export const withAnySignal = <Result>(
  sources: Sources,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> => {
  const { signal, release } = follow(sources);
  try {
    const result = work(signal);
    result.then(release, release);
    return result;
  } catch (error) {
    release();
    throw error;
  }
};
