/** What happened to the orders of one run, and what follows from that alone. A moment is the number of an event. */
import { isOk, type Outcome, type PlanRun, type Step } from '../../../src/orchestration/plans/model/index.ts';
import { isRollback, iterationOf } from './step-rules.ts';

export interface LoggedOrder {
  readonly key: string;
  readonly node: string;
  readonly step: Step;
  readonly part: 'work' | 'reboot' | 'check';
  readonly orderedAt: number;
  /** When its process started, and when it exited. */
  startedAt?: number;
  finishedAt?: number;
  /** When the store got its result. A process that is still running then has been given up. */
  closedAt?: number;
  outcome?: Outcome | 'withdrawn';
}

export const hasFailed = ({ outcome }: LoggedOrder): boolean =>
  outcome !== undefined && outcome !== 'withdrawn' && !isOk(outcome);

export const isRunning = ({ startedAt, finishedAt, closedAt }: LoggedOrder): boolean =>
  startedAt !== undefined && finishedAt === undefined && closedAt === undefined;

export class RunLog {
  readonly id: string;
  readonly run: PlanRun;
  readonly orders: LoggedOrder[] = [];
  /** The names of the approvals that were refused. */
  readonly refusals = new Set<string>();
  hasEnded = false;

  constructor(id: string, run: PlanRun) {
    this.id = id;
    this.run = run;
  }

  ordersIn(loop: string, node: string): readonly LoggedOrder[] {
    return this.orders.filter(
      ({ step: { iteration } }) => iteration?.loop === loop && iteration.node === node,
    );
  }

  /** Whether more targets have used up their tries than the step tolerates, and nothing catches that. */
  hasStepFailed(step: Step): boolean {
    const tries = { work: step.tries, reboot: 1, check: step.check?.tries ?? 1 };
    const failures = this.orders.filter((order) => order.step === step && hasFailed(order));
    const isLastTry = ({ node, part }: LoggedOrder): boolean =>
      failures.filter((other) => other.node === node && other.part === part).length >= tries[part];
    const failedNodes = new Set(failures.filter(isLastTry).map(({ node }) => node));
    return !step.catchErrors && failedNodes.size > (step.maxFailures ?? 0);
  }

  failedNodesOf({ name, targets }: Step): readonly string[] {
    return targets.filter((node) =>
      iterationOf(this.run.plan, name, node).some((step) => this.hasStepFailed(step)),
    );
  }

  /** Whether all steps of the node's pass have succeeded in this run, except rollbacks. */
  hasFinished(loop: string, node: string): boolean {
    const hasSucceeded = (step: Step, target: string): boolean => {
      const lastPart = (step.check && 'check') ?? (step.reboot && 'reboot') ?? 'work';
      const last = this.orders.findLast((order) => order.step === step && order.node === target);
      return last?.part === lastPart && (last.outcome === 'changed' || last.outcome === 'unchanged');
    };
    return iterationOf(this.run.plan, loop, node).every(
      (step) => isRollback(step) || step.targets.every((target) => hasSucceeded(step, target)),
    );
  }
}
