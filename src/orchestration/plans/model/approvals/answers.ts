/** A user's answer to an approval step. The first answer applies. */
import { resolveTo, type Future, type Operation } from '../../../../protocol/index.ts';
import { principalDisplayName } from '../../../waits/index.ts';

/**
 * The write that approves the step, or refuses it with a reason. It fails with PRECONDITION_FAILED if anyone has answered since
 * `before` was read. Otherwise an approval could overwrite a refusal, as the key's next generation.
 */
export const confirmationWrite = (key: string, before: Future | undefined, refusal?: string): Operation => {
  const preconditions = before === undefined ? { ifAbsent: true } : { ifRevision: before.revision };
  if (refusal === undefined)
    return resolveTo(key, new TextEncoder().encode('approved'), {
      contentType: 'text/plain; charset=utf-8',
      preconditions,
    });
  const rejection = { code: 'REFUSED', message: refusal };
  return { kind: 'reject', key, preconditions, rejection, supersede: false };
};

/** Describes the existing answer, as a suffix for an error message. Empty if there is none. */
export const existingAnswerText = (step: string, answer: Future | undefined): string => {
  if (answer?.state === 'resolved')
    return `: ${principalDisplayName(answer.producer)} already approved ${step}`;
  if (answer?.state !== 'rejected') return '';
  const reason = answer.rejection?.message ?? '';
  return `: ${principalDisplayName(answer.producer)} already refused ${step}${reason === '' ? '' : ` (${reason})`}`;
};
