/** The results of the doctor's checks. */
import { hasErrorCode } from '../../protocol/index.ts';
import { describeError } from '../command/exit-codes.ts';

export interface Finding {
  /** `unknown`: the check applies, but could not be made. `skipped`: it does not apply. */
  readonly status: 'ok' | 'warning' | 'failed' | 'unknown' | 'skipped';
  readonly message: string;
}

const finding =
  (status: Finding['status']) =>
  (message: string): Finding => ({ status, message });

export const ok = finding('ok');
export const warning = finding('warning');
export const failed = finding('failed');
export const unknown = finding('unknown');
export const skipped = finding('skipped');

export const problemsOrOk = (problems: readonly Finding[], message: string): readonly Finding[] =>
  problems.length > 0 ? problems : [ok(message)];

/** An error is `failed`, unless missing permissions prevented the check. Then it is `unknown`. */
export const findingOfError = (error: unknown): Finding => {
  const { line } = describeError(error, /* withAdvice */ false);
  if (/EACCES|permission denied/.test(line))
    return unknown(line.includes('as root') ? line : `${line}; run this as root`);
  if (hasErrorCode(error, 'PERMISSION_DENIED'))
    return unknown(`${line}: use --profile with an administrator's profile`);
  return failed(line);
};

export type Check = () => Promise<readonly Finding[]> | readonly Finding[];

/** Turns an error into a finding, so that the other checks still run. */
export const findingsOf = async (check: Check): Promise<readonly Finding[]> => {
  try {
    return await check();
  } catch (error) {
    return [findingOfError(error)];
  }
};
