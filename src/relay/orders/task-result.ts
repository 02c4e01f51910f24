/** A task's result, by Bolt's rules: its stdout as an object, with `_error` if the task failed. */
import { jsonText, WrittenNumber, type ParameterValue } from '../../orchestration/plans/model/index.ts';

export type TaskResult = Readonly<Record<string, ParameterValue>>;

export const isObject = (value: ParameterValue | undefined): value is TaskResult =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof WrittenNumber);

export const taskError = (msg: string, details: TaskResult = {}): TaskResult => ({
  kind: 'puppetlabs.tasks/task-error',
  issue_code: 'TASK_ERROR',
  msg,
  details,
});

export interface TaskExit {
  /** Null if a signal has ended the task. */
  readonly exitCode: number | null;
  readonly hasStdout: boolean;
  readonly stderr: string;
}

const exitError = ({ exitCode, hasStdout, stderr }: TaskExit): TaskResult => {
  const how = exitCode === null ? 'The task was killed' : `The task failed with exit code ${exitCode}`;
  const details = { exit_code: exitCode };
  if (hasStdout) return taskError(how, details);
  if (stderr === '') return taskError(`${how} and no output`, details);
  return taskError(`${how} and no stdout, but stderr contained:\n${stderr}`, details);
};

const normalisedError = (error: ParameterValue): TaskResult =>
  isObject(error) && Object.hasOwn(error, 'msg')
    ? { ...error, kind: error['kind'] ?? 'bolt/error', details: error['details'] ?? {} }
    : {
        msg: `Invalid error returned from task: ${jsonText(error)}. Error must be an object with a msg key.`,
        kind: 'bolt/invalid-task-error',
        details: { original_error: error },
      };

const messageOf = (error: ParameterValue): string => {
  if (error === null) return 'the result has "_error": null, which is a failure: omit _error on success';
  const message = isObject(error) ? error['msg'] : error;
  return typeof message === 'string' ? message : jsonText(error);
};

/** Completes the object that a task has printed. The returned `error` is the message of an `_error` that the task itself reported. */
export const resultWithError = (
  printed: TaskResult,
  exit: TaskExit,
): { readonly result: TaskResult; readonly error?: string } => {
  const { _error: ownError } = printed;
  const explainsFailure = ownError !== undefined && ownError !== null;
  if (exit.exitCode !== 0 && !explainsFailure) return { result: { ...printed, _error: exitError(exit) } };
  if (ownError === undefined) return { result: printed };
  // Any `_error`, even null, makes the task fail, whatever its exit code.
  return { result: { ...printed, _error: normalisedError(ownError) }, error: messageOf(ownError) };
};
