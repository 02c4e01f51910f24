/**
 * The caller key is the public key of the client that started a run, as 44 characters of base64url. A node opens private streams only to
 * the holder of that key.
 *
 * Stored runs and orders have no field for it. So the key is appended to strings that these already have:
 * - the content type, as `TYPE; caller-key=KEY`
 * - the signature's id, if the work is signed, as `ID~KEY`
 */
import type { Work } from './work.ts';

/** Whether the work can return private data, which only the caller may read. */
export const usesCallerKey = ({
  kind,
}: Pick<Work, 'kind'> | { readonly kind: 'approve' | 'reruns' | 'for_each' }): boolean => kind === 'task';

export const withCallerKey = (contentType: string, callerKey: string | undefined): string =>
  callerKey === undefined ? contentType : `${contentType}; caller-key=${callerKey}`;

export const callerKeyOf = (contentType: string): string | undefined =>
  /; caller-key=([\w-]{44})(?:;|$)/.exec(contentType)?.[1];

/** The signature covers its own id, so a server cannot replace the key there. */
export const signatureIdWith = (id: string, callerKey: string | undefined): string =>
  callerKey === undefined ? id : `${id}~${callerKey}`;

export const callerKeyOfSignature = (id: string): string | undefined => /~([\w-]{44})$/.exec(id)?.[1];
