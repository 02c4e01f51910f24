/**
 * Detects revocation lists that are not being refreshed. Puppet's lists are valid for years, so the file's modification time is
 * used instead of the expiry. A Puppet 7 agent never updates its copy, so revoked nodes would keep their access.
 */
import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { CredentialFacts } from '../../lib/certificates/index.ts';
import { dayMs } from '../../lib/values/index.ts';

/** Lists with a shorter validity are exempt, because their expiry already forces a refresh. */
const validMsMin = 365 * dayMs;
const ageDaysMax = 90;
/** A Puppet agent that refreshes its copy does so about once a day. */
const agentCopyAgeDaysMax = 7;

const isAgentsCopy = (file: string): boolean =>
  basename(file) === 'crl.pem' && existsSync(join(dirname(file), 'private_keys'));

/** A warning with advice if the list is stale, otherwise undefined. */
export const staleListProblem = (
  file: string,
  { role, fromMs, untilMs }: CredentialFacts,
  nowMs: number,
): string | undefined => {
  if (role !== 'revocation list' || untilMs - fromMs < validMsMin) return undefined;
  const writtenMs = statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? nowMs;
  const days = Math.floor((nowMs - writtenMs) / dayMs);
  const isAgents = isAgentsCopy(file);
  if (days <= (isAgents ? agentCopyAgeDaysMax : ageDaysMax)) return undefined;
  const whose = isAgents ? "is a Puppet agent's copy, and " : '';
  return (
    `${whose}was last updated ${days} days ago, so certificates revoked since then are still accepted: ` +
    'fetch the list from its CA every hour'
  );
};
