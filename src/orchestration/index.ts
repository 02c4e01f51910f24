/**
 * Orchestration for programs: `import { Orchestration } from 'futurestore/orchestration'`.
 *
 * Everything here is public and is described in docs/reference/orchestration.md. It adds no rules of its own: each method calls the
 * operation that the command calls. May call operations, plans and the client.
 */
export { Orchestration } from './orchestration.ts';
export type {
  CheckOptions,
  CheckResult,
  Confirmation,
  OrchestrationOptions,
  Preview,
  PublishOptions,
  RequestOptions,
  RerunWaitOptions,
  RunReference,
  StartOptions,
  TaskResult,
} from './orchestration.ts';
export { InvalidPlanError, OrchestrationError, planDirectory, planTexts } from './operations/index.ts';
export type { RunEvent } from '../protocol/events/index.ts';
export type {
  ApprovalPreview,
  CancelledRun,
  EventsPage,
  EventsRequest,
  ListedRun,
  Notice,
  OrderOutput,
  PlanSource,
  PublishedPlan,
  PublishOutcome,
  RefusalReason,
  RunAddress,
  RunOutput,
  RunStatus,
  ScheduleRequest,
  ScheduleStatus,
  StepSummary,
  TurnEntry,
} from './operations/index.ts';
export type { RunPreview, StepView, TargetView } from './plans/model/index.ts';
