/** Decides which questions a node's difference can affect. It is only a filter: PuppetDB still gives every answer. */
import type { Analysis, Table } from './question-scans.ts';
import { ScanTable, type Reading, type SharedScan } from './scan-table.ts';

/** `likely`: something that the question reads has changed, or is there and may be new. `possible`: a change cannot be ruled out. */
export type Likelihood = 'likely' | 'possible';

export interface NodeDifference<Question> {
  readonly node: string;
  /** `joined` also stands for a reactivation, and `left` for a deactivation or expiry. */
  readonly kind: 'joined' | 'ran' | 'left';
  /** The node's present rows, in the tables where they may have changed. */
  readonly readings: ReadonlyMap<Table, Reading<Question>>;
}

interface Registration<Question> {
  readonly analysis: Analysis;
  readonly scans: readonly {
    readonly table: Table;
    readonly scan: SharedScan<Question>;
    readonly isRequired: boolean;
  }[];
}

const tableNames = ['nodes', 'facts', 'resources'] as const;

const mayMatch = <Question>(reading: Reading<Question> | undefined, scan: SharedScan<Question>): boolean =>
  scan.number > (reading?.lastNumber ?? 0) || reading?.fingerprints.has(scan) === true;

export class QuestionFilter<Question> {
  readonly tables = {
    nodes: new ScanTable<Question>(),
    facts: new ScanTable<Question>(),
    resources: new ScanTable<Question>(),
  };
  /** By table: how often a question has counted as affected only because a node had no earlier reading. */
  readonly guesses = { nodes: 0, facts: 0, resources: 0 };
  readonly #registrations = new Map<Question, Registration<Question>>();
  readonly #mayHaveRows: (question: Question, node: string) => boolean;

  /** `mayHaveRows`: whether the question's last answer may have rows of the node. */
  constructor(mayHaveRows: (question: Question, node: string) => boolean) {
    this.#mayHaveRows = mayHaveRows;
  }

  /** Must be called before the question is asked. */
  add(question: Question, analysis: Analysis): void {
    this.remove(question);
    const scans = analysis.scans.map((one) => ({
      table: one.table,
      scan: this.tables[one.table].add(one, question),
      isRequired: one.isRequired,
    }));
    this.#registrations.set(question, { analysis, scans });
  }

  remove(question: Question): void {
    for (const { table, scan } of this.#registrations.get(question)?.scans ?? [])
      this.tables[table].remove(scan, question);
    this.#registrations.delete(question);
  }

  seeingInactiveNodes(): readonly Question[] {
    return [...this.#registrations]
      .filter(([, { analysis }]) => analysis.seesInactive)
      .map(([question]) => question);
  }

  /** Remembers the node's new readings, and returns the questions whose answers they may have changed. */
  apply({ node, kind, readings }: NodeDifference<Question>): ReadonlyMap<Question, Likelihood> {
    const nothing = { lastNumber: Infinity, fingerprints: new Map<SharedScan<Question>, number>() };
    const before = new Map(
      tableNames.map((table) => [table, kind === 'joined' ? nothing : this.tables[table].readings.get(node)]),
    );
    const after = new Map(
      tableNames.map((table) => [
        table,
        kind === 'left' ? nothing : (readings.get(table) ?? before.get(table)),
      ]),
    );
    const isRelevant = (question: Question, ...states: readonly (typeof before)[]): boolean =>
      (this.#registrations.get(question)?.scans ?? []).every(
        ({ table, scan, isRequired }) =>
          !isRequired || states.some((state) => mayMatch(state.get(table), scan)),
      );
    const affected = new Map<Question, Likelihood>();
    if (kind !== 'ran') for (const question of this.seeingInactiveNodes()) affected.set(question, 'possible');
    for (const table of tableNames) {
      const [old, present] = [before.get(table), after.get(table)];
      if (present === undefined || present === old) continue;
      for (const scan of this.#scansToCompare(table, old, present)) {
        const isKnown = scan.number <= (old?.lastNumber ?? 0);
        if (isKnown && old?.fingerprints.get(scan) === present.fingerprints.get(scan)) continue;
        for (const question of scan.readers) {
          if (!isRelevant(question, before, after)) continue;
          const likelihood = isKnown ? 'likely' : this.#guess(question, node, isRelevant(question, after));
          if (likelihood === undefined) continue;
          if (!isKnown) this.guesses[table] += 1;
          if (affected.get(question) !== 'likely') affected.set(question, likelihood);
        }
      }
    }
    for (const [table, reading] of after)
      if (kind === 'left' || reading === undefined) this.tables[table].readings.delete(node);
      else this.tables[table].readings.set(node, reading);
    return affected;
  }

  /** A scan that is newer than the present reading is left out, because its questions are asked after that reading anyway. */
  #scansToCompare(
    table: Table,
    old: Reading<Question> | undefined,
    present: Reading<Question>,
  ): readonly SharedScan<Question>[] {
    const isAllKnown = old !== undefined && old.lastNumber >= this.tables[table].lastNumber;
    const scans = isAllKnown
      ? [...new Set([...old.fingerprints.keys(), ...present.fingerprints.keys()])]
      : this.tables[table].scans;
    return scans.filter(({ number }) => number <= present.lastNumber);
  }

  /** Without an earlier reading, the last answer can still show that the node had no part in it. */
  #guess(question: Question, node: string, mayContribute: boolean): Likelihood | undefined {
    if (mayContribute) return 'likely';
    if (this.#registrations.get(question)?.analysis.isPerNode !== true) return 'possible';
    return this.#mayHaveRows(question, node) ? 'likely' : undefined;
  }
}
