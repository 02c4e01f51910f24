/**
 * Checks approvals with a rule against the answers in the log, without the orchestrator's tally. A run gives orders only after enough
 * eligible people have approved its question, and is refused only by one of them. The simulated rules name users, and guard all steps.
 */
import { readPlanResult, readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { approvalRuleOf, type ApprovalRule } from '../../../src/orchestration/plans/model/index.ts';
import { parsePlanOrOrderKey } from '../../../src/protocol/keys/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { violated } from './violation.ts';
import { mentions } from '../product-messages.ts';

const check = 'approvals';

interface Control {
  readonly step: string;
  readonly rule: ApprovalRule;
  readonly requester: string;
  askedAt?: number;
  readonly approvers: Set<string>;
  readonly refusers: Set<string>;
}

export class ApprovalChecks {
  /** By the id of the run. */
  readonly #controls = new Map<string, Control>();

  applied(changes: readonly Change[]): void {
    for (const change of changes) if (change.kind === 'future') this.#changed(change.future);
  }

  #changed(future: Future): void {
    const { key, value = new Uint8Array(0), producer, revision } = future;
    const part = parsePlanOrOrderKey(key);
    if (part?.kind === 'run') {
      const read = readPlanRun(value);
      const step = read.ok ? read.value.plan.steps.find(approvalRuleOf) : undefined;
      const rule = step && approvalRuleOf(step);
      if (step !== undefined && rule !== undefined)
        this.#controls.set(part.run, {
          step: step.name,
          rule,
          requester: producer,
          approvers: new Set(),
          refusers: new Set(),
        });
    }
    const control = part && this.#controls.get(part.run);
    if (control === undefined) return;
    const { rule, approvers, refusers } = control;
    // The run's place in the queue has the question key of another step.
    if (part?.kind === 'question' && part.step === control.step) control.askedAt ??= revision;
    else if (part?.kind === 'answer') this.#answered(control, future);
    else if (part?.kind === 'order' && approvers.size < rule.count)
      violated(check, `${key} came with ${approvers.size} of ${rule.count} approvals`);
    else if (part?.kind === 'result') {
      const read = readPlanResult(value);
      if (read.ok && mentions(read.value.cause ?? '', 'approvalRefused') && refusers.size === 0)
        violated(check, `${key} says that the run was refused, but no eligible person has refused it`);
    }
  }

  #answered({ rule, requester, askedAt, approvers, refusers }: Control, { value, producer }: Future): void {
    const { question, answer } = JSON.parse(new TextDecoder().decode(value)) as Record<string, unknown>;
    if (
      askedAt === undefined ||
      question !== askedAt ||
      producer === requester ||
      !rule.users.includes(producer)
    )
      return;
    (answer === 'approve' ? approvers : refusers).add(producer);
  }
}
