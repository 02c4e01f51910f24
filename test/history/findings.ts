/** What the rules have found: how many cases each has judged, how many it could not decide, and its first violation. */

export type Rule =
  | 'linearizable'
  | 'writes keep their order'
  | 'complete listings'
  | 'settled once'
  | 'numbers name one thing'
  | 'numbers survive restores'
  | 'only written values'
  | 'only requested deletions'
  | 'no early expiry'
  | 'no expired values'
  | 'no expired stale reads'
  | 'await results'
  | 'awaits for many'
  | 'awaits end'
  | 'subscription order'
  | 'subscription without gaps'
  | 'complete at caught_up'
  | 'one revision at caught_up'
  | 'caught_up arrives'
  | 'busy keys arrive'
  | 'subscriptions converge'
  | 'mirror states'
  | 'mirrors never go back'
  | 'mirrors drop expired values'
  | 'mirrors converge'
  | 'cache only in outages'
  | 'expired queued writes'
  | 'dead producers are reported'
  | 'no living producer is lost'
  | 'one claim holder'
  | 'claim validity'
  | 'fencing numbers grow';

export interface Violation {
  readonly rule: Rule;
  readonly problem: string;
}

export type RuleCounts = Partial<Record<Rule, { judged: number; undecided: number }>>;

export class Findings {
  readonly counts: RuleCounts = {};
  readonly violations: Violation[] = [];

  /** One case was judged. `problem` is undefined if the promise was kept. */
  judged(rule: Rule, problem?: string, cases = 1): void {
    (this.counts[rule] ??= { judged: 0, undecided: 0 }).judged += cases;
    if (problem !== undefined && !this.violations.some((earlier) => earlier.rule === rule))
      this.violations.push({ rule, problem });
  }

  /** One case looks wrong, but something that no client saw may explain it. */
  undecided(rule: Rule, cases = 1): void {
    (this.counts[rule] ??= { judged: 0, undecided: 0 }).undecided += cases;
  }
}

/** One line for each rule that had a case. */
export const countsText = (counts: RuleCounts): string[] =>
  Object.entries(counts)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(
      ([rule, { judged, undecided }]) =>
        `${rule.padEnd(30)} ${String(judged).padStart(9)} judged ${String(undecided).padStart(7)} undecided`,
    );
