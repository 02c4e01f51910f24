/** Why an operation was refused. */
import { FuturestoreError } from '../../protocol/index.ts';
import {
  planProblemText,
  planRefusalReason,
  type PlanProblem,
  type PlanRefusalReason,
} from '../plans/model/index.ts';

/** Each reason with its error code, which decides the command's exit code. Both are public. */
export const refusalCodes = {
  invalid_request: 'INVALID_ARGUMENT',
  invalid_plan: 'INVALID_ARGUMENT',
  unfit_nodes: 'INVALID_ARGUMENT',
  signed_work: 'INVALID_ARGUMENT',
  still_running: 'INVALID_ARGUMENT',
  nothing_to_resume: 'INVALID_ARGUMENT',
  run_changed: 'INVALID_ARGUMENT',
  no_question: 'INVALID_ARGUMENT',
  approval_required: 'INVALID_ARGUMENT',
  answer_ignored: 'PERMISSION_DENIED',
  name_taken: 'INVALID_ARGUMENT',
  node_connected: 'INVALID_ARGUMENT',
  node_has_values: 'INVALID_ARGUMENT',
  turn_in_use: 'INVALID_ARGUMENT',
  plan_replaced: 'INVALID_ARGUMENT',
  key_reused: 'INVALID_ARGUMENT',
  not_permitted: 'PERMISSION_DENIED',
  too_many_requests: 'LIMIT_EXCEEDED',
  unanswered: 'TIMED_OUT',
  not_found: 'NOT_FOUND',
  unreadable: 'NO_VALUE',
} as const;

export type RefusalReason = keyof typeof refusalCodes;

export class OrchestrationError extends FuturestoreError {
  readonly reason: RefusalReason;

  constructor(reason: RefusalReason, message: string) {
    super(refusalCodes[reason], message);
    this.name = 'OrchestrationError';
    this.reason = reason;
  }
}

const problemsMax = 50;

export class InvalidPlanError extends OrchestrationError {
  /** One line for each mistake: where it is, and what to do. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[], reason: PlanRefusalReason = 'invalid_plan') {
    const omitted = problems.length - problemsMax;
    const shown =
      omitted > 1 ? [...problems.slice(0, problemsMax), `and ${omitted} more problems`] : problems;
    super(reason, shown.join('\n'));
    this.problems = shown;
  }
}

export const compileError = (problems: readonly PlanProblem[]): InvalidPlanError =>
  new InvalidPlanError(problems.map(planProblemText), planRefusalReason(problems));

/** A user has answered a step that is not waiting for approval. */
export class NoQuestionError extends OrchestrationError {
  /** Who has answered already, as the end of a sentence. Empty if nobody has. */
  readonly earlierAnswer: string;

  constructor(message: string, earlierAnswer: string) {
    super('no_question', message + earlierAnswer);
    this.earlierAnswer = earlierAnswer;
  }
}

/** For durations and counts that a program passes. The store's records have whole numbers only. */
export const checkPositive = (name: string, value: number): void => {
  if (!Number.isSafeInteger(value) || value <= 0)
    throw new OrchestrationError('invalid_request', `${name} is ${value}: it must be a positive integer`);
};
