/**
 * Lets a search match names regardless of case and encoding. The history's index keys are `KIND/NAME/ID`, with each name as it was written.
 * This maps a normalised `KIND/NAME` to all of its spellings in the database: `u/alice` to `u/Alice` and `u/ALICE`, for example.
 */
import type { Level } from 'level';
import { wildcardMatcher } from '../../orchestration/plans/language/index.ts';
import { decodedName } from '../../protocol/scopes/index.ts';

export const normalisedName = (name: string): string => decodedName(name).normalize('NFKC').toLowerCase();

/** The indexes of nodes, plans and people. */
const nameKinds = ['n', 'p', 'u'] as const;
export type NameKind = (typeof nameKinds)[number];

export class Spellings {
  /** Every spelling, as `KIND/NAME`. */
  readonly #all = new Set<string>();
  readonly #byNormalised = new Map<string, readonly string[]>();

  add(spelling: string): void {
    if (this.#all.has(spelling)) return;
    this.#all.add(spelling);
    const key = normalisedName(spelling);
    this.#byNormalised.set(key, [...(this.#byNormalised.get(key) ?? []), spelling]);
  }

  /** Adds all spellings in the database, reading only the first key of each. */
  async load(level: Level): Promise<void> {
    for (const kind of nameKinds) {
      // `0` is the character after `/`, so this is the range of all keys of the kind.
      const keys = level.keys({ gt: `${kind}/`, lt: `${kind}0` });
      for await (const key of keys) {
        const spelling = key.slice(0, key.lastIndexOf('/'));
        this.add(spelling);
        // Skip the name's other keys: `~` sorts after every id.
        keys.seek(`${spelling}/~`);
      }
    }
  }

  /** A `*` in the name matches any text. */
  of(kind: NameKind, name: string): readonly string[] {
    const wanted = normalisedName(`${kind}/${name}`);
    if (!wanted.includes('*')) return this.#byNormalised.get(wanted) ?? [];
    const matches = wildcardMatcher(wanted);
    return [...this.#byNormalised].flatMap(([key, spellings]) => (matches(key) ? spellings : []));
  }
}
