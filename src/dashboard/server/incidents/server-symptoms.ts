/** Symptoms (observed problems) for servers that are down or lagging, and for a cluster without a leader. */
import { damagedPrefix, notReadyPrefix } from '../../../protocol/index.ts';
import type { Facts } from '../facts/facts.ts';
import type { Symptom } from './symptom.ts';
import { nameRangesText, pluralize } from './texts.ts';
import { isDown, problemOfServer } from './server-health.ts';

/** A missing leader is reported after this time, so that a normal election is not. */
const withoutLeaderMs = 1000;

const commonFields = {
  /** The subjects of the symptoms that could be the root cause. */
  because: [],
  // A server's problem names no failed nodes and no waiting clients.
  broken: [],
  blocked: [],
  detailsLink: { text: 'All servers', topic: { kind: 'cluster' } },
} as const;

export const serverSymptoms = ({
  status,
  troubleSince,
  nowMs,
}: Pick<Facts, 'status' | 'troubleSince' | 'nowMs'>): readonly Symptom[] => {
  if (status === undefined) return [];
  const { members } = status;
  const hasLeader = members.some(({ role }) => role === 'leader');
  const downNames = members.filter(isDown).map(({ name }) => name);
  // The status does not say whether an unreachable member is a learner, so it counts as a voter.
  const voters = members.filter(({ role }) => role !== 'learner').length;
  const lacksMajority = !hasLeader && 2 * downNames.length >= voters;
  const symptoms: Symptom[] = [];
  const leaderLostAtMs = troubleSince.get('the cluster') ?? nowMs;
  if (!hasLeader && nowMs - leaderLostAtMs >= withoutLeaderMs)
    symptoms.push(noLeaderSymptom(leaderLostAtMs, downNames));
  for (const member of members) {
    const { id, name, warnings = [] } = member;
    const problem = problemOfServer(member);
    if (problem !== undefined) {
      const subject = `server ${id}` as const;
      const sinceMs = troubleSince.get(subject);
      symptoms.push({
        ...commonFields,
        ...(sinceMs !== undefined && { sinceMs }),
        subject,
        because: hasLeader ? [] : ['the cluster'],
        severity: 'bad',
        moment: 'since',
        what: isDown(member) ? `${name} is down` : `${name} is lagging`,
        effect: isDown(member) ? faultToleranceText(voters, downNames.length) : `${name}: ${problem}.`,
        advice: 'Check that the server is running, and read its log.',
      });
    }
    for (const warning of warnings) symptoms.push(warningSymptom(id, name, warning, lacksMajority));
  }
  return symptoms;
};

const noLeaderSymptom = (sinceMs: number, downNames: string[]): Symptom => {
  const unreachableText = downNames.length === 0 ? '' : ` ${nameRangesText(downNames)} cannot be reached.`;
  return {
    ...commonFields,
    sinceMs,
    subject: 'the cluster',
    severity: 'bad',
    moment: 'since',
    what: 'The cluster has no leader',
    effect: `Writes are unavailable.${unreachableText}`,
    advice: 'Start servers until a majority of them are running and can reach each other.',
  };
};

const warningSymptom = (
  serverId: number,
  serverName: string,
  warning: string,
  lacksMajority: boolean,
): Symptom => ({
  ...commonFields,
  subject: `server ${serverId}: ${warning}`,
  severity: 'caution',
  moment: 'since',
  what: `${serverName}: ${warning}`,
  effect: '',
  advice: 'Nothing has failed yet, but address this soon.',
  ...(warning.startsWith(notReadyPrefix) && {
    because: lacksMajority ? ['the cluster'] : [],
    severity: 'bad',
    advice: 'Run futurestore doctor there.',
  }),
  ...(warning.startsWith(damagedPrefix) && { severity: 'bad', advice: 'It may not be able to start again.' }),
});

/** How near the cluster is to losing its majority. Empty if the majority is already lost. */
const faultToleranceText = (voters: number, down: number): string => {
  const running = voters - down;
  const majority = Math.floor(voters / 2) + 1;
  const spare = running - majority;
  if (spare < 0) return '';
  const others =
    running === 1 ? 'The other server is still running' : `The other ${running} servers are still running`;
  return spare === 0
    ? `${others}. If one more fails, writes become unavailable.`
    : `${others}. The cluster can tolerate ${spare} more ${pluralize(spare, 'failure', 'failures')}.`;
};
