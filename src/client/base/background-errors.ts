import process from 'node:process';
import { errorMessage } from '../../lib/values/index.ts';
import type { ClientLogger } from './environment.ts';

/** Reports an error that no caller waits for. Without a logger, it becomes a warning of the process, so that it is never lost. */
export function reportBackgroundError(
  logger: ClientLogger | undefined,
  details: ({ readonly err: unknown } | { readonly problem: string }) & Readonly<Record<string, unknown>>,
  message: string,
): void {
  if (logger !== undefined) return logger.warn(details, message);
  const cause = errorMessage(details.err ?? details.problem);
  process.emitWarning(`futurestore: ${message} (${cause})`, { code: 'FUTURESTORE_BACKGROUND_ERROR' });
}
