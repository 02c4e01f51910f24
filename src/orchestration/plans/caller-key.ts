/**
 * The public key of the client that started a run. A node opens private streams only to the holder of that key. It is a parameter of the
 * content types of the run and its orders: as a field, it would make older servers and relays refuse them.
 */
import type { Work } from './work.ts';

/** Whether a node has something for the caller alone, or needs something from the caller. */
export const usesCallerKey = ({ kind }: Pick<Work, 'kind'> | { readonly kind: 'approve' }): boolean =>
  kind === 'task';

export const withCallerKey = (contentType: string, callerKey: string | undefined): string =>
  callerKey === undefined ? contentType : `${contentType}; caller-key=${callerKey}`;

export const callerKeyOf = (contentType: string): string | undefined =>
  /; caller-key=([\w-]{44})(?:;|$)/.exec(contentType)?.[1];
