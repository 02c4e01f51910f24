/** Applies all rules to a history. */
import { Evidence, type Tolerances } from './evidence.ts';
import { Findings, type Rule, type RuleCounts, type Violation } from './findings.ts';
import { undecidedShareMax } from './linearizability/search.ts';
import type { History } from './records.ts';
import { checkAwaits } from './rules/awaits.ts';
import { checkClaims } from './rules/claims.ts';
import { checkExpiry } from './rules/expiry.ts';
import { checkOrder } from './rules/linearizable.ts';
import { checkListings } from './rules/listings.ts';
import { checkMirrors } from './rules/mirrors.ts';
import { checkNumbers } from './rules/numbers.ts';
import { checkProducers } from './rules/producers.ts';
import { checkRelays } from './rules/relays.ts';
import { checkRemovals } from './rules/removals.ts';
import { checkSubscriptions } from './rules/subscriptions.ts';
import { checkWriteOrder } from './rules/write-order.ts';

export interface HistoryReport {
  /** The first violation of each rule. */
  readonly violations: readonly Violation[];
  readonly counts: RuleCounts;
}

const families: readonly ((evidence: Evidence, findings: Findings) => void)[] = [
  checkNumbers,
  checkOrder,
  checkWriteOrder,
  checkListings,
  checkExpiry,
  checkRemovals,
  checkAwaits,
  checkSubscriptions,
  checkMirrors,
  checkRelays,
  checkClaims,
  checkProducers,
];

export const checkHistory = (history: History, tolerances: Tolerances): HistoryReport => {
  const evidence = new Evidence(history, tolerances);
  const findings = new Findings();
  for (const check of families) check(evidence, findings);
  return { violations: findings.violations, counts: findings.counts };
};

/** Why a run has not passed: its violations, and the rules that it was meant to test but left mostly undecided or without a case. */
export const problemsOf = ({ violations, counts }: HistoryReport, tested: readonly Rule[]): Violation[] => [
  ...violations,
  ...tested.flatMap((rule) => {
    const { judged = 0, undecided = 0 } = counts[rule] ?? {};
    const undecidedMax = rule === 'linearizable' ? undecidedShareMax * (judged + undecided) : judged;
    if (judged > 0 && undecided <= undecidedMax) return [];
    return { rule, problem: `the run proves too little: ${judged} judged, ${undecided} undecided` };
  }),
];
