/**
 * Normalises the names of people who log in to the console. Only the console's realm ignores letter case: elsewhere, `Ann` and `ann` can be two people.
 *
 * A name must be a key segment, so characters that a key cannot have are encoded as `=` and their hex code: `=20` is a space.
 */
import { decodedName, encodedName } from './token-names.ts';

export const consoleRealm = 'console';

/**
 * Converts to lower case, except for the Kelvin, Ohm, Angstrom and theta symbols. They would become ordinary letters, so that one account
 * could take another's name.
 */
export const lowerCaseName = (name: string): string =>
  name.replaceAll(/[^\u212A\u2126\u212B\u03F4]+/gu, (part) => part.toLowerCase());

/** The name for an identity provider's account: `Ann Lee` gives `ann=20lee`. The input is not decoded, so `=61nn` cannot pose as `ann`. */
export const accountName = (providerName: string): string => encodedName(lowerCaseName(providerName));

/** Normalises a name in a setting or a plan, where it may already be encoded: both `Ann Lee` and `ann=20lee` give `ann=20lee`. */
export const canonicalName = (written: string): string => accountName(decodedName(written));

/** The same for 'realm:name'. The prefix `console:` passes through `canonicalName` unchanged. */
export const canonicalPrincipal = (written: string): string =>
  written.startsWith(`${consoleRealm}:`) ? canonicalName(written) : written;
