export interface Mutation {
  readonly name: string;
  /** The rule that the mutation breaks. */
  readonly rule: string;
  /** Path below src. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /** It is tried with the runs of `npm run simulate -- --relays`. */
  readonly relays?: true;
  /** Found within a few seeds, so --short tries it too. */
  readonly quick?: true;
  /** A seed that has found it, where the first few do not. Trials begin there, which only saves time. */
  readonly likelySeed?: number;
}
