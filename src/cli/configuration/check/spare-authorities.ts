/** During a change of CA, a bundle has the old and the new one, and works although one of them is not valid. CAs are compared by name. */
import { validityState } from '../../../lib/certificates/index.ts';
import type { FoundCredential } from '../../access/certificate-inventory.ts';

/** Whether this CA is not valid now, but its file has a replacement, and none of the certificates in `found` depends on it. */
export const isSpareAuthority = (
  candidate: FoundCredential,
  found: readonly FoundCredential[],
  nowMs: number,
): boolean => {
  const isValid = (one: FoundCredential): boolean =>
    ['valid', 'ends soon'].includes(validityState(one, nowMs));
  if (candidate.role !== 'authority' || isValid(candidate)) return false;
  const authorities = found.filter(({ role }) => role === 'authority');
  /** The CAs above a certificate. Of several with one name, a valid one is preferred. */
  const above = (certificate: FoundCredential): readonly FoundCredential[] => {
    const chain = [certificate];
    for (const { issuer } of chain) {
      if (chain.some(({ role, name }) => role === 'authority' && name === issuer)) break;
      const named = authorities.filter(({ name }) => name === issuer);
      const next = named.find(isValid) ?? named[0];
      if (next !== undefined) chain.push(next);
    }
    return chain.slice(1);
  };
  const leaves = found.filter(({ role }) => role !== 'authority' && role !== 'revocation list');
  if (leaves.some((leaf) => above(leaf).includes(candidate))) return false;
  // A root does not replace the intermediate below it.
  const replacements = authorities.filter(
    (one) => [one, ...above(one)].every(isValid) && !above(candidate).includes(one),
  );
  return candidate.files.every((file) => replacements.some(({ files }) => files.includes(file)));
};
