/**
 * Checks the orders of runs of plans, at the moment at which they take effect: none twice, none after the end of the run, none that may be
 * begun after its window, none before an approval, and not more tries than the step has. Runs of a schedule never overlap. The first answer
 * to a question counts. What the nodes really do is judged in work-checks.ts.
 */
import { isOk, type Plan, type Step } from '../../../src/orchestration/plans/model/index.ts';
import {
  orderKey,
  orderResultKey,
  resultKeyOfRun,
  parsePlanOrOrderKey,
  type ParsedPlanOrOrderKey,
} from '../../../src/protocol/keys/index.ts';
import { orderStateOf } from '../../../src/orchestration/plans/engine/index.ts';
import { readOrder, readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { Change, Future } from '../../../src/protocol/index.ts';
import { keepsToWindow, loopOf, scheduledPlanName } from './step-rules.ts';
import { violated } from './violation.ts';

const check = 'runs of plans';

interface Run {
  readonly key: string;
  readonly plan: Plan;
  readonly noop: boolean;
  readonly untilMs: number;
}

export class PlanChecks {
  /** By id. */
  readonly #runs = new Map<string, Run>();
  readonly #futures = new Map<string, Future>();

  /** The changes of one entry of the log, in their order. */
  applied(changes: readonly Change[]): void {
    for (const change of changes) {
      const part = parsePlanOrOrderKey(change.key);
      if (part === undefined) continue;
      if (change.kind === 'deleted') {
        this.#futures.delete(change.key);
        continue;
      }
      const isNew = !this.#futures.has(change.key);
      this.#futures.set(change.key, change.future);
      if (part.kind === 'run') {
        if (!isNew) violated(check, `${change.key} was begun twice`);
        this.#began(part, change.future);
      }
      if (part.kind === 'approval' && !isNew) violated(check, `${change.key} was answered twice`);
      if (part.kind !== 'order') continue;
      if (!isNew) violated(check, `${change.key} was given twice`);
      this.#ordered(part.run, change.future);
    }
  }

  #began({ run }: ParsedPlanOrOrderKey, { key, value }: Future): void {
    const read = value === undefined ? undefined : readPlanRun(value);
    if (read?.ok !== true) return;
    const { plan, noop, untilMs = Infinity } = read.value;
    if (plan.name === scheduledPlanName)
      for (const other of this.#runs.values())
        if (other.plan.name === plan.name && !this.#hasEnded(other))
          violated(check, `${key} began before the end of ${other.key}, which has the same schedule`);
    this.#runs.set(run, { key, plan, noop, untilMs });
  }

  #hasEnded({ key }: Run): boolean {
    const end = this.#futures.get(resultKeyOfRun(key));
    return end !== undefined && end.state !== 'pending';
  }

  #ordered(id: string, { key, value = new Uint8Array(0) }: Future): void {
    const run = this.#runs.get(id);
    if (run === undefined) return violated(check, `${key} belongs to no run`);
    if (this.#hasEnded(run)) violated(check, `${key} came after the end of its run`);
    const [, effort = '', name, part, number] =
      /^(.*\/(.*?)(\.reboot|\.check|\.probe\d+)?)\.(\d+)$/.exec(key) ?? [];
    const step = run.plan.steps.find((one) => one.name === name);
    if (step === undefined) return violated(check, `${key} belongs to no step`);
    if (part?.startsWith('.probe') === true) return;
    const read = readOrder(value);
    const hasOtherOrder = ({ name: other, targets }: Step): boolean =>
      targets.some((node) => this.#futures.has(orderResultKey(orderKey(node, id, `${other}.1`))));
    const isFirst = part === undefined && number === '1' && keepsToWindow(run.plan, step, hasOtherOrder);
    if (isFirst && read.ok && read.value.beginByMs >= run.untilMs)
      violated(check, `${key} may be begun after the window of its run has closed`);
    this.#countTries(
      effort,
      part === undefined ? step.tries : part === '.check' ? (step.check?.tries ?? 0) : 1,
    );
    const required = new Set([...step.require, ...(loopOf(run.plan, step)?.require ?? [])]);
    for (const earlier of run.plan.steps.filter((one) => required.has(one.name))) {
      const isConfirmation = earlier.work.kind === 'approve' && earlier.work.rule === undefined;
      const asks = isConfirmation && earlier.when.length === 0 && !earlier.noop && !run.noop;
      if (asks && this.#futures.get(`${run.key}/approvals/${earlier.name}`)?.state !== 'resolved')
        violated(check, `${key} came before ${earlier.name} was approved`);
    }
  }

  /** An order that was taken back is no try. */
  #countTries(effort: string, tries: number): void {
    let tried = 0;
    let wasOk = false;
    for (let number = 1; this.#futures.has(`${effort}.${number}`); number += 1) {
      const order = `${effort}.${number}`;
      const { kind, result } = orderStateOf(this.#futures.get(`${order}/result`));
      if (kind === 'withdrawn') continue;
      if (wasOk) violated(check, `${order} came after it was ok`);
      tried += 1;
      if (tried > tries) violated(check, `${order} is one try too many`);
      wasOk = result !== undefined && isOk(result.outcome);
    }
  }
}
