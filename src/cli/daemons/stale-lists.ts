/**
 * Detects revocation lists that are not being refreshed. Puppet's lists are valid for years, so the file's modification time is
 * used instead of the expiry. A Puppet 7 agent never updates its copy, so revoked nodes would keep their access.
 */
import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { CredentialFacts } from '../../lib/certificates/index.ts';

const dayMs = 24 * 3600 * 1000;
/** A list that is valid for less than this has to be renewed anyway. */
const validMsMin = 365 * dayMs;
const writtenDaysMax = 90;
/** Agents that refresh their copy do so with their next run after a day. */
const agentsDaysMax = 7;

const isAgentsCopy = (file: string): boolean =>
  basename(file) === 'crl.pem' && existsSync(join(dirname(file), 'private_keys'));

/** What is wrong, and what to do; undefined if nothing is. */
export const staleListProblem = (
  file: string,
  { role, fromMs, untilMs }: CredentialFacts,
  nowMs: number,
): string | undefined => {
  if (role !== 'revocation list' || untilMs - fromMs < validMsMin) return undefined;
  const writtenMs = statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? nowMs;
  const days = Math.floor((nowMs - writtenMs) / dayMs);
  const isAgents = isAgentsCopy(file);
  if (days <= (isAgents ? agentsDaysMax : writtenDaysMax)) return undefined;
  const whose = isAgents ? "is a Puppet agent's copy, and " : '';
  return (
    `${whose}was last updated ${days} days ago, so certificates revoked since then are still accepted: ` +
    'fetch the list from its CA every hour'
  );
};
