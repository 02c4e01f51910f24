/** Advice for a certificate or revocation list that has expired or expires soon. */
import type { CredentialFacts } from '../../lib/certificates/index.ts';
import { validityState } from '../../lib/certificates/index.ts';

/** Authorities that `init` made. */
const ownAuthority = /^Futurestore [0-9a-f]{8} (servers|agents) CA$/;

const subjectOf = ({ role, name, issuer }: Pick<CredentialFacts, 'role' | 'name' | 'issuer'>): string => {
  if (role === 'revocation list') return 'FILE';
  return role === 'authority' ? `ca/${ownAuthority.exec(issuer)?.[1]}.pem` : name;
};

/** What renews it: a command if Futurestore's own authority has signed it, else that authority. */
const renewalAdvice = (facts: Pick<CredentialFacts, 'role' | 'name' | 'issuer'>): string =>
  ownAuthority.test(facts.issuer)
    ? `run futurestore cert renew ${subjectOf(facts)} on the machine with the CA keys, and copy the renewed file here`
    : `have it renewed by ${facts.issuer}`;

const instant = (ms: number): string => new Date(ms).toISOString();

/** What is wrong with its dates, and what to do; undefined if nothing is. */
export const validityProblem = (facts: CredentialFacts, nowMs: number): string | undefined => {
  const clock = `this machine's time is ${instant(nowMs)}`;
  const state = validityState(facts, nowMs);
  switch (state) {
    case 'valid':
      return undefined;
    case 'ends soon':
      return `expires at ${instant(facts.untilMs)}: ${renewalAdvice(facts)}`;
    case 'expired':
      return `expired at ${instant(facts.untilMs)}, and ${clock}: if the clock is right, ${renewalAdvice(facts)}`;
    case 'not valid yet':
      return `is not valid before ${instant(facts.fromMs)}, but ${clock}: check the clock`;
    default:
      return state satisfies never;
  }
};
