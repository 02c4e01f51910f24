/** The secrets of sessions and login links. The store has only their hashes. */
import { createHash, randomBytes } from 'node:crypto';

export const newSecret = (): string => randomBytes(32).toString('base64url');

/** Secrets and their ids have the same form. */
export const isSecret = (text: string): boolean => /^[\w-]{43}$/.test(text);

export const idOf = (secret: string): string => createHash('sha256').update(secret).digest('base64url');

/** Without vowels, or letters that look like digits. */
const letters = 'BCDFGHJKLMNPQRSTVWXZ';

/** What a person copies from the terminal to the browser, so that a link alone cannot log somebody else in. */
export const codeOf = (id: string): string => {
  const bytes = createHash('sha256').update(`code ${id}`).digest().subarray(0, 8);
  const code = Array.from(bytes, (byte) => letters[byte % letters.length]).join('');
  return `${code.slice(0, 4)}-${code.slice(4)}`;
};

/** Where and how a person lets the command with this secret act for them. */
export const commandLoginOf = (
  url: string,
  secret: string,
): { readonly link: string; readonly code: string } => ({
  link: `${url}/login/command?id=${idOf(secret)}`,
  code: codeOf(idOf(secret)),
});
