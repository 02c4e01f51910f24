/** Checks that the servers of a profile form one cluster. It compares their greetings, so it needs no permission. */
import type { Welcome } from '../../protocol/index.ts';
import { failed, type Finding } from './findings.ts';

export interface Greeting {
  readonly endpoint: string;
  readonly welcome: Pick<Welcome, 'clusterId' | 'foundingId' | 'revision' | 'endpoints' | 'serverName'>;
}

/** Whether `other` is a member by its own account, but not by that of `one`. An address of a load balancer is in both lists or in none. */
const excludes = (one: Greeting, other: Greeting): boolean =>
  other.welcome.endpoints.includes(other.endpoint) && !one.welcome.endpoints.includes(other.endpoint);

const problemOf = (one: Greeting, other: Greeting): string | undefined => {
  const [a, b] = [one.welcome, other.welcome];
  const both = `${a.serverName} and ${b.serverName}`;
  if (a.clusterId !== b.clusterId)
    return `${both} belong to different clusters, ${a.clusterId} and ${b.clusterId}: give all servers the same cluster.id, or correct the profile`;
  const advice = 'see docs/guides/disk-failures.md#two-clusters-with-one-id';
  if (a.foundingId !== undefined && b.foundingId !== undefined)
    return a.foundingId === b.foundingId
      ? undefined
      : `${both} belong to two clusters that were founded separately with the same id, and have different data: ${advice}`;
  // A cluster's stored state may lack a founding id.
  const disagree = a.revision > 0 && b.revision > 0 && (excludes(one, other) || excludes(other, one));
  return disagree
    ? `${both} both have data, but disagree on the members. Unless a server is just being added or removed, they are two clusters: ${advice}`
    : undefined;
};

/** Reports the first pair of servers that disagree. */
export const checkOneCluster = (greetings: readonly Greeting[]): readonly Finding[] =>
  greetings
    .flatMap((one, at) => greetings.slice(at + 1).flatMap((other) => problemOf(one, other) ?? []))
    .slice(0, 1)
    .map((problem) => failed(problem));
