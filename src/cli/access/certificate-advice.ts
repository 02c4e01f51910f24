/** Advice for a certificate or revocation list that has expired or expires soon. */
import { isoTime } from '../../lib/values/index.ts';
import type { CredentialFacts } from '../../lib/certificates/index.ts';
import { validityState } from '../../lib/certificates/index.ts';

/** Matches the names of the CAs that `init` creates. */
const ownCaNamePattern = /^Futurestore [0-9a-f]{8} (servers|agents) CA$/;

/** The argument of `cert renew`. A revocation list's path is unknown here, so the user gets the placeholder FILE. */
const renewArgumentFor = ({
  role,
  name,
  issuer,
}: Pick<CredentialFacts, 'role' | 'name' | 'issuer'>): string => {
  if (role === 'revocation list') return 'FILE';
  return role === 'authority' ? `ca/${ownCaNamePattern.exec(issuer)?.[1]}.pem` : name;
};

/** How to renew a credential: with our command if our own CA signed it, otherwise through its issuer. */
const renewalAdvice = (facts: Pick<CredentialFacts, 'role' | 'name' | 'issuer'>, where: string): string =>
  ownCaNamePattern.test(facts.issuer)
    ? `run futurestore cert renew ${renewArgumentFor(facts)} on the machine with the CA keys, and copy the renewed file ${where}`
    : `have it renewed by ${facts.issuer}`;

/** Describes a problem with the validity period, with advice. Undefined if there is none. `where` a renewed file belongs. */
export const validityProblem = (
  facts: CredentialFacts,
  nowMs: number,
  where = 'here',
): string | undefined => {
  const clock = `this machine's time is ${isoTime(nowMs)}`;
  const state = validityState(facts, nowMs);
  switch (state) {
    case 'valid':
      return undefined;
    case 'ends soon':
      return `expires at ${isoTime(facts.untilMs)}: ${renewalAdvice(facts, where)}`;
    case 'expired':
      return `expired at ${isoTime(facts.untilMs)}, and ${clock}: if the clock is right, ${renewalAdvice(facts, where)}`;
    case 'not valid yet':
      return `is not valid before ${isoTime(facts.fromMs)}, but ${clock}: check the clock`;
    default:
      return state satisfies never;
  }
};
