/** The fields of the audit lines for a write. */
import type { AnswerBody, ErrorCode, Operation } from '../../../protocol/index.ts';

export type AuditedOperation = Pick<Operation, 'kind' | 'key'>;

interface WriteLine {
  readonly verb: Operation['kind'];
  readonly keys: readonly string[];
  readonly outcome: 'done' | 'unknown';
  readonly revision?: number;
}

/** With a line for each key, an import would overflow the log's buffer. This many of the longest keys fit journald's 48 KiB per line. */
const keysPerLineMax = 64;

/** After these failures, the write may still be applied. */
const undecidedCodes: ReadonlySet<ErrorCode> = new Set([
  'TIMED_OUT',
  'CANCELLED',
  'OUTCOME_UNKNOWN',
  'UNAVAILABLE',
]);

/** Omits operations that are known to have changed nothing. Without an `answer`, the connection has ended first. */
export const writeLines = (
  operations: readonly AuditedOperation[],
  answer: AnswerBody | undefined,
): readonly WriteLine[] => {
  if (answer?.kind === 'failed' && !undecidedCodes.has(answer.failure.code)) return [];
  const result = answer?.kind === 'written' ? answer.result : undefined;
  const outcome = result
    ? ({ outcome: 'done', revision: result.revision } as const)
    : ({ outcome: 'unknown' } as const);
  const lines: (WriteLine & { readonly keys: string[] })[] = [];
  for (const [index, { kind, key }] of operations.entries()) {
    if (result?.results[index]?.unchanged === true) continue;
    const last = lines.at(-1);
    if (last?.verb === kind && last.keys.length < keysPerLineMax) last.keys.push(key);
    else lines.push({ verb: kind, keys: [key], ...outcome });
  }
  return lines;
};
