/** Counts what happens to each key of an export, import or deletion, and says it in a few lines. */
import { namesText } from '../../lib/values/index.ts';
import type { Omission } from './entries.ts';

export type Action = 'create' | 'overwrite' | 'delete';

/** Scripts read these names in the output of --dry-run and --json. */
export type Outcome = Action | Omission | 'exported' | 'unchanged' | 'differs' | 'protected' | 'changed';

/** In the order of the report. */
const texts: Readonly<Record<Outcome, string>> = {
  exported: 'exported',
  create: 'created',
  overwrite: 'overwritten',
  delete: 'deleted',
  unchanged: 'already as in the file',
  differs: 'skipped, different in the store (replace with --overwrite)',
  protected: 'skipped, sealed or sensitive only in the store (delete first)',
  changed: 'skipped, changed or deleted meanwhile',
  sensitive: 'skipped, sensitive (export with --include-sensitive)',
  sealed: 'skipped, sealed (the producer must publish again)',
  pending: 'skipped, pending (the producer must declare again)',
  expired: 'skipped, expired',
  managed: 'skipped, managed by Futurestore itself',
  denied: "skipped, not readable with the export's profile",
};

export const isAction = (outcome: Outcome): outcome is Action =>
  outcome === 'create' || outcome === 'overwrite' || outcome === 'delete';

const examplesMax = 5;

export const keysText = (count: number): string => `${count} ${count === 1 ? 'key' : 'keys'}`;

interface Counted {
  count: number;
  readonly examples: string[];
}

export class Tally {
  readonly #byOutcome = new Map<Outcome, Counted>();

  /** The key must be valid, which makes it safe on a terminal. */
  add(outcome: Outcome, key: string): void {
    const counted = this.#byOutcome.get(outcome) ?? { count: 0, examples: [] };
    this.#byOutcome.set(outcome, counted);
    counted.count += 1;
    if (counted.examples.length < examplesMax) counted.examples.push(key);
  }

  count(isCounted: (outcome: Outcome) => boolean = () => true): number {
    return [...this.#byOutcome].reduce(
      (sum, [outcome, { count }]) => sum + (isCounted(outcome) ? count : 0),
      0,
    );
  }

  /** Takes over the keys that are not written. */
  addSkipsOf(planned: Tally): void {
    for (const [outcome, { count, examples }] of planned.#byOutcome)
      if (!isAction(outcome)) this.#byOutcome.set(outcome, { count, examples: [...examples] });
  }

  /** The first keys, and how many more there are. */
  examplesOf(outcome: Outcome): string {
    const { count, examples } = this.#byOutcome.get(outcome) ?? { count: 0, examples: [] };
    return namesText(examples, count);
  }

  lines(when: 'planned' | 'done'): string[] {
    return (Object.keys(texts) as Outcome[]).flatMap((outcome) => {
      const count = this.#byOutcome.get(outcome)?.count ?? 0;
      if (count === 0) return [];
      const text = `${keysText(count)} ${when === 'planned' && isAction(outcome) ? `to ${outcome}` : texts[outcome]}`;
      if (outcome === 'exported' || outcome === 'unchanged') return text;
      return `${text}: ${this.examplesOf(outcome)}`;
    });
  }

  asJson(): {
    readonly counts: Record<string, number>;
    readonly examples: Record<string, readonly string[]>;
  } {
    const all = [...this.#byOutcome];
    return {
      counts: Object.fromEntries(all.map(([outcome, { count }]) => [outcome, count])),
      examples: Object.fromEntries(all.map(([outcome, { examples }]) => [outcome, examples])),
    };
  }
}
