/** Why a transfer failed. The message becomes the cause of the order. */
import { getSystemErrorMap } from 'node:util';

export class TransferError extends Error {}

/**
 * Turns a system error into a `TransferError` that starts with `action`, such as 'cannot write /etc/motd'. The original message would name
 * staging paths, which mean nothing to the user.
 */
export const fileProblem = (action: string, error: unknown): unknown => {
  const errno = error instanceof Error && 'errno' in error ? Number(error.errno) : NaN;
  const [code, text] = getSystemErrorMap().get(errno) ?? [];
  return code === undefined ? error : new TransferError(`${action}: ${text} (${code})`);
};
