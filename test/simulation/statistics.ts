import { countsText, undecidedShareMax, type Rule, type RuleCounts } from '../history/index.ts';

/** Counts what happened in a run, so that a long run can show what it has tried. */
export class Counts {
  readonly #counts = new Map<string, number>();

  add(name: string, by = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + by);
  }

  get(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  merge(other: Readonly<Record<string, number>>): void {
    for (const [name, count] of Object.entries(other)) this.add(name, count);
  }

  toObject(): Record<string, number> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)));
  }
}

export interface Statistics {
  readonly seeds: number;
  readonly simulatedMs: number;
  /** Processor time of this process during the run. */
  readonly processorMs: number;
  /** The part before the healing, with faults and load. */
  readonly loaded: { readonly simulatedMs: number; readonly processorMs: number };
  readonly events: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly operations: Readonly<Record<string, number>>;
  readonly happenings: Readonly<Record<string, number>>;
  /** What each rule of the history checker has judged. */
  readonly rules: RuleCounts;
}

const sumOf = (...all: readonly Readonly<Record<string, number>>[]): Record<string, number> => {
  const sum = new Counts();
  for (const counts of all) sum.merge(counts);
  return sum.toObject();
};

const sumOfRules = (one: RuleCounts, other: RuleCounts): RuleCounts => {
  const sum = { ...one };
  for (const [rule, { judged, undecided }] of Object.entries(other)) {
    const before = sum[rule as Rule] ?? { judged: 0, undecided: 0 };
    sum[rule as Rule] = { judged: before.judged + judged, undecided: before.undecided + undecided };
  }
  return sum;
};

/** The statistics of one seed that had two runs. */
export const withSequel = (first: Statistics, sequel: Statistics): Statistics => ({
  ...first,
  simulatedMs: first.simulatedMs + sequel.simulatedMs,
  processorMs: first.processorMs + sequel.processorMs,
  events: first.events + sequel.events,
  faults: sumOf(first.faults, sequel.faults),
  operations: sumOf(first.operations, sequel.operations),
  happenings: sumOf(first.happenings, sequel.happenings),
  rules: sumOfRules(first.rules, sequel.rules),
});

/** Faults, operations and happenings together. */
export const countsOf = ({ faults, operations, happenings }: Statistics): Counts => {
  const counts = new Counts();
  for (const part of [faults, operations, happenings]) counts.merge(part);
  return counts;
};

/** The sums over many runs. */
export class Totals {
  seeds = 0;
  simulatedMs = 0;
  processorMs = 0;
  events = 0;
  #rules: RuleCounts = {};
  readonly #undecidedSeeds: number[] = [];
  readonly #faults = new Counts();
  readonly #operations = new Counts();
  readonly #happenings = new Counts();

  add(seed: number, statistics: Statistics): void {
    this.#rules = sumOfRules(this.#rules, statistics.rules);
    if ((statistics.rules.linearizable?.undecided ?? 0) > 0) this.#undecidedSeeds.push(seed);
    this.seeds += statistics.seeds;
    this.simulatedMs += statistics.simulatedMs;
    this.processorMs += statistics.processorMs;
    this.events += statistics.events;
    this.#faults.merge(statistics.faults);
    this.#operations.merge(statistics.operations);
    this.#happenings.merge(statistics.happenings);
  }

  /** A complaint if too many keys were left undecided, which is no success; otherwise undefined. */
  get undecided(): string | undefined {
    const { judged = 0, undecided = 0 } = this.#rules.linearizable ?? {};
    const keys = judged + undecided;
    if (undecided <= undecidedShareMax * keys) return undefined;
    return (
      `${undecided} of ${keys} keys were left undecided, more than one in ${1 / undecidedShareMax}: ` +
      `in seeds ${this.#undecidedSeeds.join(', ')}`
    );
  }

  /** What each rule of the history checker has judged, and what it has left undecided. */
  get rulesText(): string {
    return countsText(this.#rules).join('\n');
  }

  /** The last line of the output. `otherProblem` fails a run in which every seed has passed. */
  verdict(failed: readonly number[], otherProblem?: string): { readonly ok: boolean; readonly text: string } {
    const seeds = `${this.seeds} ${this.seeds === 1 ? 'seed' : 'seeds'}`;
    const problem =
      failed.length > 0
        ? `${failed.length} of ${seeds} failed: ${failed.join(', ')}`
        : (this.undecided ?? otherProblem);
    if (problem !== undefined) return { ok: false, text: `FAILED: ${problem}` };
    const minutes = (this.simulatedMs / 60_000).toFixed(1);
    const seconds = (this.processorMs / 1000).toFixed(1);
    return {
      ok: true,
      text: `PASSED: ${seeds}, ${minutes} simulated minutes in ${seconds} processor seconds`,
    };
  }

  /** All counts as a table of text. */
  table(realMs: number): string {
    const perProcessorSecond = this.processorMs === 0 ? 0 : this.simulatedMs / this.processorMs;
    const lines = [
      row('seeds', this.seeds),
      row('simulated hours', (this.simulatedMs / 3_600_000).toFixed(3)),
      row('real seconds', (realMs / 1000).toFixed(1)),
      row('processor seconds', (this.processorMs / 1000).toFixed(1)),
      row('simulated per processor second', `${perProcessorSecond.toFixed(1)} s`),
      row('events', this.events),
      ...section('faults', this.#faults),
      ...section('operations', this.#operations),
      ...section('happenings', this.#happenings),
    ];
    return lines.join('\n');
  }
}

const row = (name: string, value: number | string): string =>
  `${name.padEnd(44)} ${String(value).padStart(12)}`;

const section = (title: string, counts: Counts): string[] => [
  '',
  title,
  ...Object.entries(counts.toObject()).map(([name, count]) => row(`  ${name}`, count)),
];
