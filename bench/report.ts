/** The results of a run: medians, ratios and verdicts, as a table and as JSON. */
import type { Machine } from './machine.ts';
import { median, p99, spread } from './statistics.ts';
import type { FigureDescription, Measured, Workload } from './workload.ts';

export interface SystemRounds {
  readonly system: string;
  readonly rounds: readonly Measured[];
}

export interface WorkloadReport {
  readonly workload: Workload;
  readonly systems: readonly SystemRounds[];
}

interface FigureValue {
  readonly value: number;
  /** The spread of several rounds as a share of the median. */
  readonly spread?: number;
  /** Set if the value is of the worst round, and not the median. */
  readonly isWorst?: true;
  /** Set if the value is a p99: the number of samples in all rounds. */
  readonly samples?: number;
}

export interface FigureResult {
  readonly workload: string;
  readonly figure: string;
  readonly unit: string;
  readonly better: FigureDescription['better'];
  /** By system: the median of the rounds and their spread, the worst round, or the p99 of all rounds' samples if there are enough. */
  readonly values: Readonly<Record<string, FigureValue>>;
  /** Futurestore's value divided by etcd's. */
  readonly ratio?: number;
  /** The values of columns that are not other stores (another Node or build, the bare parts), divided by Futurestore's. */
  readonly beside: readonly { readonly name: string; readonly ratio: number }[];
  readonly ratioGoal?: number;
  readonly limit?: number;
  readonly headline?: string;
  readonly kept?: boolean;
}

const ours = 'futurestore';
const theirs = 'etcd';

/** `beside` names the columns that are not other stores. */
export const resultsOf = (
  { workload, systems }: WorkloadReport,
  beside: readonly string[] = [],
): FigureResult[] =>
  workload.figures.map((figure) => {
    const values: Record<string, FigureValue> = {};
    for (const { system, rounds } of systems) {
      const measured = rounds.map((round) => round[figure.name]).filter((one) => one !== undefined);
      if (measured.length === 0) continue;
      const value = measured.every((one) => typeof one === 'number')
        ? valueOf(figure, measured)
        : pooledP99(measured.flat());
      if (value !== undefined) values[system] = value;
    }
    const own = values[ours]?.value;
    const other = values[theirs]?.value;
    const ratio = own === undefined || other === undefined || other === 0 ? undefined : own / other;
    const kept = verdict(figure, own, ratio);
    return {
      workload: workload.name,
      figure: figure.name,
      unit: figure.unit,
      better: figure.better,
      values,
      ...(ratio !== undefined && { ratio }),
      beside: ratiosBeside(values, beside),
      ...(figure.ratioGoal !== undefined && { ratioGoal: figure.ratioGoal }),
      ...(figure.limit !== undefined && { limit: figure.limit }),
      ...(figure.headline !== undefined && { headline: figure.headline }),
      ...(kept !== undefined && { kept }),
    };
  });

const valueOf = ({ better, everyRound }: FigureDescription, rounds: readonly number[]): FigureValue =>
  everyRound === true
    ? { value: better === 'more' ? Math.min(...rounds) : Math.max(...rounds), isWorst: true }
    : { value: median(rounds), ...(rounds.length > 1 && { spread: spread(rounds) }) };

/** The median of each round's p99 would rest on a few samples, and would hide a slow round. */
const pooledP99 = (samples: readonly number[]): FigureValue | undefined => {
  const value = p99(samples);
  return value === undefined ? undefined : { value, samples: samples.length };
};

const ratiosBeside = (values: FigureResult['values'], names: readonly string[]): FigureResult['beside'] => {
  const own = values[ours]?.value ?? 0;
  return names.flatMap((name) => {
    const other = values[name]?.value;
    return own === 0 || other === undefined ? [] : [{ name, ratio: other / own }];
  });
};

/** Whether the goals were met; undefined if there is no goal, or no value to compare. */
const verdict = (
  { better, ratioGoal, limit }: FigureDescription,
  own: number | undefined,
  ratio: number | undefined,
): boolean | undefined => {
  const good = (value: number, goal: number): boolean => (better === 'more' ? value >= goal : value <= goal);
  const verdicts: boolean[] = [];
  if (ratioGoal !== undefined && ratio !== undefined) verdicts.push(good(ratio, ratioGoal));
  if (limit !== undefined && own !== undefined) verdicts.push(good(own, limit));
  return verdicts.length === 0 ? undefined : verdicts.every(Boolean);
};

const shown = (value: number): string => {
  const size = Math.abs(value);
  const digits = size >= 100 ? 0 : size >= 10 ? 1 : 2;
  return value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
};

const valueText = ({ value, spread: between, isWorst, samples }: FigureValue): string => {
  if (isWorst === true) return `${shown(value)} (worst)`;
  if (samples !== undefined) return `${shown(value)} (of ${samples.toLocaleString('en-US')})`;
  return between === undefined ? shown(value) : `${shown(value)} ±${(between * 50).toFixed(0)}%`;
};

const withUnit = (number: string, unit: string): string =>
  /^[a-zµ%]/iu.test(unit) ? `${number} ${unit}` : `${number}${unit}`;

/** The goal of a figure in words, for example '≤ 1.1 ×'. Empty if it has none. */
const goalText = ({ better, ratioGoal, limit, unit }: FigureResult): string => {
  const sign = better === 'more' ? '≥' : '≤';
  const goals: string[] = [];
  if (ratioGoal !== undefined) goals.push(`${sign} ${ratioGoal} ×`);
  if (limit !== undefined) goals.push(`${sign} ${withUnit(limit.toLocaleString('en-US'), unit)}`);
  return goals.join(', ');
};

/** A row for each figure: its name and unit, the value of each system, and how it compares. */
export const figureRows = (
  results: readonly FigureResult[],
  systems: readonly string[],
  showsGoals: boolean,
): string[][] =>
  results.map((result) => {
    const { figure, unit, values, ratio, kept, beside } = result;
    const columns = systems.map((system) => {
      const value = values[system];
      return value === undefined ? '–' : valueText(value);
    });
    const goal = goalText(result);
    const notes = [
      ...beside.map((one) => `${one.name} × ${shown(one.ratio)}`),
      ratio === undefined ? '' : `× ${shown(ratio)}`,
      !showsGoals || goal === '' ? '' : `goal ${goal}`,
      !showsGoals || kept === undefined ? '' : kept ? 'kept' : 'MISSED',
    ].filter((note) => note !== '');
    return [figure, unit, ...columns, notes.join(', ')];
  });

/**
 * The rows of the table at the end: the figures that matter most, with their goals. `results` may have figures without
 * values, if their workload failed.
 */
export const goalRows = (results: readonly FigureResult[]): string[][] => {
  const rows = [['', 'Futurestore', 'etcd', 'ratio', 'goal']];
  for (const result of results) {
    const { headline, values, unit, ratio, kept } = result;
    if (headline === undefined) continue;
    const [own, other] = [ours, theirs].map((system) => {
      const found = values[system];
      return found === undefined ? '–' : withUnit(shown(found.value), unit);
    });
    const verdict = kept === undefined ? 'not measured' : kept ? 'kept' : 'missed';
    const ratioText = ratio === undefined ? '–' : shown(ratio);
    const goal = goalText(result);
    rows.push([headline, own ?? '', other ?? '', ratioText, goal === '' ? '–' : `${goal}, ${verdict}`]);
  }
  return rows;
};

export interface Run {
  readonly machine: Machine;
  readonly machineAtEnd: Machine;
  readonly versions: Readonly<Record<string, string>>;
  readonly results: readonly FigureResult[];
}

export const jsonOf = (run: Run): string =>
  `${JSON.stringify({ at: new Date().toISOString(), ...run }, undefined, 2)}\n`;
