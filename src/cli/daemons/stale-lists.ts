/**
 * Revocation lists that nobody renews. Puppet's are valid for years, so their end says nothing about it: what counts is when the file was
 * written. An agent of Puppet 7 never writes its copy again, and revoked nodes would stay.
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
  const whose = isAgents ? 'is the copy of a Puppet agent, and ' : '';
  return `${whose}was written ${days} days ago, so who was revoked since then still gets in: fetch the list from its authority every hour`;
};
