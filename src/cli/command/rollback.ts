/**
 * How a cluster can return to a release that cannot read all of today's log. Once no member runs such a release, the log gets those entries.
 * A server may replay them at any later time, so a rollback then needs a snapshot, which has no log.
 */
import type { MemberStatus } from '../../protocol/index.ts';
import { isBehind, isVersion } from './version-order.ts';

/** The releases before the version `before`, and from the previous row's on. A new log command adds a row. */
const olderLogs = [
  // `-0` ranks before all versions of 0.4, including pre-releases.
  { to: '0.3', before: '0.4.0-0' },
  { to: '0.4 before 0.4.2942', before: '0.4.2942' },
] as const;

interface Way {
  readonly method: 'restart' | 'snapshot' | 'unknown';
  readonly advice?: string;
}

/** `advice` is absent if no member has reported one of these releases, because the cluster may never have run one. */
export type Rollback = (typeof olderLogs)[number] & Way;

type Server = Pick<MemberStatus, 'name' | 'role' | 'version'>;

/** The oldest releases first. A rollback to any later release needs only restarts. */
export const rollbacksOf = (members: readonly Server[]): Rollback[] =>
  olderLogs.map((releases, row) => {
    const from = olderLogs[row - 1]?.before ?? '';
    const { method, advice } = wayBefore(releases.before, members);
    const isReported = members.some(
      ({ version }) => isBehind(version, releases.before) && !isBehind(version, from),
    );
    return { ...releases, method, ...(isReported && advice !== undefined && { advice }) };
  });

const wayBefore = (firstWithNewerLog: string, members: readonly Server[]): Way => {
  const possiblyOlder = members.filter(
    ({ version }) => isBehind(version, firstWithNewerLog) || !isVersion(version),
  );
  if (possiblyOlder.length === 0) return { method: 'snapshot' };
  // An unreachable server may have been upgraded since its last report.
  const older = possiblyOlder.filter(({ role, version }) => role !== 'unreachable' && isVersion(version));
  const names = (older.length > 0 ? older : possiblyOlder).map(({ name }) => name).join(' or ');
  if (older.length === 0)
    return {
      method: 'unknown',
      advice: `by restarting if ${names} still runs it, and otherwise only through a snapshot`,
    };
  // The script in docs/guides/maintenance.md searches for "NAME is the last".
  const advice =
    older.length === 1
      ? `by restarting, but ${names} is the last older server: after its upgrade, only through a snapshot`
      : `by restarting, as long as ${names} is not upgraded`;
  return { method: 'restart', advice };
};
