/** Results that several commands return. */
import type { ErrorCode } from '../../../protocol/index.ts';
import type { CommandResult } from '../types.ts';

export const done: CommandResult = { kind: 'done' };

export const failed = (code: ErrorCode, message: string): Extract<CommandResult, { kind: 'failed' }> => ({
  kind: 'failed',
  failure: { code, message },
});
