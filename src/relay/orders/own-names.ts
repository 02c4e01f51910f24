/**
 * This node's name according to its own profile. The servers also report the name, but a compromised server could claim that
 * web2 is web1, and send it what an operator signed for web1.
 */
import { createPrivateKey } from 'node:crypto';
import { certificatesIn } from '../../lib/certificates/index.ts';
import { loadProfile } from '../../client/index.ts';
import { namesIn } from '../../client/sealed/index.ts';
import type { OrderSettings } from './settings.ts';

/** Passed to `loadProfile`, so that it accepts a profile without a certificate. */
const mayHaveToken = true;

/** The profile's `orders.node`, or else the names in the relay's certificate. Empty if the profile has neither. */
export const ownNames = (profile: string, settings: OrderSettings | undefined): readonly string[] => {
  if (settings?.node !== undefined) return [settings.node];
  const [certificate] = certificatesIn(loadProfile(profile, mayHaveToken).cert ?? '');
  return certificate === undefined ? [] : namesIn(certificate);
};

/**
 * The relay's certificate as PEM, without the CA certificates that may follow it in the file. Undefined if there is none, or it is
 * unreadable, not that of the key, or for another name than `certInUse`: the files can be replaced at any time, and may be half
 * written.
 */
export const ownCertificate = (profile: string, certInUse?: string): string | undefined => {
  try {
    const { cert = '', key } = loadProfile(profile, mayHaveToken, certInUse);
    const [certificate] = certificatesIn(cert);
    const lacksKey = key !== undefined && certificate?.checkPrivateKey(createPrivateKey(key)) === false;
    return lacksKey ? undefined : certificate?.toString();
  } catch {
    return undefined;
  }
};
