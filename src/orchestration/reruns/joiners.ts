/**
 * Lets a consumer take several new members in one rerun. If a rerun has made a producer join, the next stage of that change probably brings
 * more. The consumer waits for them for at most `node_interval`, which a second rerun would cost anyway.
 *
 * A member that has changed or left is never delayed, since the consumer's entry for it may no longer work.
 */
import { labelledId } from './causes.ts';
import { absentDigest } from './compare.ts';
import { status, type NeededRerun, type RerunStatus } from './rerun-status.ts';
import type { RerunSite, SiteNode } from './site.ts';

/** The nodes whose reruns are due or in progress, by the `labelledId` of each cause. */
const rerunsByCause = (
  site: RerunSite,
  statuses: ReadonlyMap<SiteNode, RerunStatus>,
): ReadonlyMap<number, ReadonlySet<string>> => {
  const nodes = new Map<number, Set<string>>();
  for (const [{ name, state }, { code, need }] of statuses) {
    const newest = code === 'due' ? need?.causes[0] : undefined;
    const ids =
      code === 'running' ? state?.rerun?.causes : newest && [labelledId(site, newest.input, newest.source)];
    for (const id of ids ?? []) nodes.set(id, (nodes.get(id) ?? new Set<string>()).add(name));
  }
  return nodes;
};

/** Returns a function that gives the status of a due node, if it should wait. */
export const joinerWaits = (
  site: RerunSite,
  statuses: ReadonlyMap<SiteNode, RerunStatus>,
  nowMs: number,
): ((need: NeededRerun) => RerunStatus | undefined) => {
  let reruns: ReturnType<typeof rerunsByCause> | undefined;
  return ({ causes }) => {
    const producers = causes.map(({ source, producers: [name = ''] }) =>
      source?.previous === absentDigest ? site.nodes.get(name) : undefined,
    );
    const firstEndMs = producers.reduce((first, node) => Math.min(first, node?.lastRun?.atMs ?? 0), Infinity);
    const untilMs = firstEndMs + site.settings.nodeIntervalMs;
    if (untilMs <= nowMs) return undefined;
    // Members that also collect each other must not wait for each other.
    const mayJoin = (name: string): boolean =>
      causes.every(
        (cause) => cause.producers[0] !== name && site.inputs.get(cause.input)?.consumers.has(name) !== true,
      );
    for (const id of producers[0]?.state?.rerun?.causes ?? [])
      for (const name of (reruns ??= rerunsByCause(site, statuses)).get(id) ?? [])
        if (mayJoin(name)) return status('producer', `waiting for the rerun of ${name}`, untilMs);
    return undefined;
  };
};
