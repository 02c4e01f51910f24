/** The status of a run: once, or each time that it changes. */
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { anySignal } from '../../../lib/signals/index.ts';
import { awaitedRunIn, type RunFacts } from '../../plans/engine/index.ts';
import type { PlanResult, PlanView, StepView } from '../../plans/model/index.ts';
import { clusterClock } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { unlessAborted } from '../reads.ts';
import { FollowedRun } from './followed-run.ts';
import type { RunAddress } from './followed-run.ts';

/** `facts` is what the store has about the run, and `view` is the status of its steps, derived from that. */
export interface RunState {
  readonly facts: RunFacts;
  readonly view: PlanView;
}

/** Throws if the run is gone or unreadable. */
export const stateOfRun = ({ address, facts, view }: FollowedRun): RunState => {
  if (facts !== undefined && view !== undefined) return { facts, view };
  throw new OrchestrationError(
    'not_found',
    `run ${address.run} no longer exists, or was written by a newer version of futurestore`,
  );
};

/** Reads the run once, without reading cluster time. The view therefore assumes that the run's maintenance window is still open. */
export const loadRun = async (
  { client, timeoutMs }: OperationContext,
  address: RunAddress,
): Promise<RunState> => {
  const followed = new FollowedRun(client, address);
  await followed.load(timeoutMs);
  return stateOfRun(followed);
};

export interface RunStatus extends RunAddress {
  readonly noop: boolean;
  /** The run that this one continues. */
  readonly resumes?: string;
  /** The run that this one is queued behind. */
  readonly waitsForRun?: string;
  /** Cluster time, in milliseconds since 1970. */
  readonly startedAtMs: number;
  /** The next three are undefined while it is running. */
  readonly endedAtMs: number | undefined;
  readonly outcome: PlanResult['outcome'] | undefined;
  readonly cause: string | undefined;
  readonly steps: readonly StepView[];
}

const statusOf = (followed: FollowedRun): RunStatus => {
  const { facts, view } = stateOfRun(followed);
  const { address, endedAtMs } = followed;
  const waitsForRun = awaitedRunIn(facts.place);
  return {
    plan: address.plan,
    run: address.run,
    noop: facts.run.noop,
    ...(facts.run.resumes && { resumes: facts.run.resumes.run }),
    ...(waitsForRun !== undefined && { waitsForRun }),
    startedAtMs: facts.startedAtMs,
    endedAtMs,
    outcome: view.result?.outcome,
    cause: view.result?.cause,
    steps: view.steps,
  };
};

export const runStatus = async (context: OperationContext, address: RunAddress): Promise<RunStatus> => {
  const followed = new FollowedRun(context.client, address, await clusterClock(context));
  await followed.load(context.timeoutMs);
  return statusOf(followed);
};

interface WatchLoop {
  hasUnseenChange: boolean;
  hasFollowingEnded: boolean;
  /** Resumes the loop, if it is waiting for a change. */
  wake?: () => void;
}

/** Yields the present status and each later one, until one has an outcome. A slow reader skips to the latest status. */
export async function* watchRun(
  context: OperationContext,
  address: RunAddress,
  signal?: AbortSignal,
): AsyncGenerator<RunStatus, void, undefined> {
  const clock = await unlessAborted(clusterClock(context), signal);
  const followed = new FollowedRun(context.client, address, clock);

  // `follow` reports changes through a callback, which wakes the loop below.
  const loop: WatchLoop = { hasUnseenChange: false, hasFollowingEnded: false };
  const onChange = (): void => {
    loop.hasUnseenChange = true;
    loop.wake?.();
  };
  const nextChange = (): Promise<void> =>
    new Promise((resolve) => {
      loop.wake = resolve;
    });
  const onFollowingEnded = (): void => {
    loop.hasFollowingEnded = true;
    onChange();
  };

  const stop = new AbortController();
  // Resolves when the run has finished or is deleted.
  const following = followed.follow(anySignal([signal, stop.signal]), onChange);
  const followingEnded = following.catch(() => undefined).then(onFollowingEnded);
  let lastYielded: RunStatus | undefined;
  try {
    for (;;) {
      if (!loop.hasUnseenChange) await nextChange();
      // Let the rest of a batch of changes arrive, so that the status of thousands of nodes is computed only once for it.
      await setImmediate();
      loop.hasUnseenChange = false;
      if (loop.hasFollowingEnded) break;
      // Either the run is still loading, or it has just finished and its final status is yielded after the loop.
      if (!followed.isRunning) continue;
      const status = statusOf(followed);
      if (isDeepStrictEqual(status, lastYielded)) continue;
      lastYielded = status;
      yield status;
    }
    // Throws if the subscription has failed.
    await following;
    yield statusOf(followed);
  } finally {
    stop.abort();
    await followingEnded;
  }
}
