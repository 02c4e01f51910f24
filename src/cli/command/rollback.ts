/**
 * How a cluster can return to 0.3. Once no member runs it, the log gets entries that 0.3 cannot read. A server may replay them at any later
 * time, so a rollback then needs a snapshot, which has no log.
 */
import type { MemberStatus } from '../../protocol/index.ts';
import { isBehind } from './version-order.ts';

/** Ranks before all versions of 0.4, including pre-releases. */
const firstWithNewerLog = '0.4.0-0';

export interface Rollback {
  readonly method: 'restart' | 'snapshot' | 'unknown';
  /** Absent if no member has reported an older version, because the cluster may never have run one. */
  readonly advice?: string;
}

type Server = Pick<MemberStatus, 'name' | 'role' | 'version'>;

export const rollbackOf = (members: readonly Server[]): Rollback => {
  const possiblyOlder = members.filter(({ version }) => !isBehind(firstWithNewerLog, version));
  if (possiblyOlder.length === 0) return { method: 'snapshot' };
  const reportedOlder = possiblyOlder.filter(({ version }) => isBehind(version, firstWithNewerLog));
  if (reportedOlder.length === 0) return { method: 'unknown' };
  // An unreachable server may have been upgraded since its last report.
  const older = reportedOlder.filter(({ role }) => role !== 'unreachable');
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
