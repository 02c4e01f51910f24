/** Sends the requests of `futurestore bench` at fixed times, even while earlier ones are unanswered, so that a stall is not hidden. */
import { errorMessage } from '../../lib/values/index.ts';
import { pause, type Route } from './route.ts';

export interface Load {
  /** Writes per second. There are as many reads. */
  readonly rate: number;
  readonly durationMs: number;
}

export interface Samples {
  readonly writesMs: readonly number[];
  readonly readsMs: readonly number[];
  readonly deliveriesMs: readonly number[];
  /** How long after its time each request was sent. Only this process and its machine cause that. */
  readonly sendDelaysMs: readonly number[];
  /** Why the load was stopped, or the first request that failed. */
  readonly failure: string | undefined;
}

/** A cluster that is this far behind gets no more load. */
const backlogSecondsMax = 2;

/** Uses the routes in turn. `onProgress` gets the share of the requests that were sent. */
export const runLoad = async (
  routes: readonly Route[],
  { rate, durationMs }: Load,
  onProgress: (share: number) => void,
): Promise<Samples> => {
  // Writes and reads alternate.
  const perSecond = 2 * rate;
  const count = 2 * Math.ceil((rate * durationMs) / 1000);
  const unanswered = new Set<Promise<unknown>>();
  const sendDelaysMs: number[] = [];
  let failure: string | undefined;
  const fail = (error: unknown): void => void (failure ??= errorMessage(error));
  const startMs = performance.now();
  let awokeMs = startMs;
  for (let index = 0; index < count; index += 1) {
    const dueMs = startMs + (index * 1000) / perSecond;
    // Compared with the last pause, so that a process that cannot keep up still reads its answers.
    if (dueMs > awokeMs) {
      onProgress(index / count);
      await pause(Math.max(0, Math.ceil(dueMs - performance.now())));
      awokeMs = performance.now();
    }
    // Also if the load stops here, because a stall of this process may be the reason.
    sendDelaysMs.push(Math.max(0, performance.now() - dueMs));
    if (unanswered.size > backlogSecondsMax * perSecond)
      failure ??= `the load was stopped early, because ${unanswered.size} requests were unanswered`;
    const route = routes[Math.floor(index / 2) % routes.length];
    if (failure !== undefined || route === undefined) break;
    const request: Promise<unknown> = (index % 2 === 0 ? route.write() : route.read())
      .catch(fail)
      .then(() => unanswered.delete(request));
    unanswered.add(request);
  }
  await Promise.all(unanswered);
  await Promise.all(routes.map((route) => route.drain().catch(fail)));
  return {
    writesMs: routes.flatMap(({ writesMs }) => writesMs),
    readsMs: routes.flatMap(({ readsMs }) => readsMs),
    deliveriesMs: routes.flatMap(({ deliveriesMs }) => deliveriesMs),
    sendDelaysMs,
    failure,
  };
};
