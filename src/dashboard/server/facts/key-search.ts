/**
 * Finds the keys that contain a string. The servers can only list patterns of whole segments, so this lists all keys without their values,
 * and keeps just the names for one page. A million keys take a thousand requests, so the scan advances in steps.
 *
 * After the first scan, the search scans again for new keys, in much shorter steps. Meanwhile it reports the last complete result.
 */
import { ifAllowed, type StoreReader } from '../../../orchestration/operations/index.ts';
import { wildcardMatcher } from '../../../orchestration/plans/language/index.ts';
import { isBookkeepingKey, parseOrderKey, valueNameOf } from '../../../protocol/keys/index.ts';

export interface KeyQuery {
  /** Found anywhere in a key, regardless of case. A `*` matches any text. */
  readonly text: string;
  /** The patterns to scan. They may overlap. */
  readonly patterns: readonly string[];
  /** Scanned too if one of the `patterns` is refused, which a deny rule for any of its keys causes. */
  readonly fallbacks: readonly string[];
  readonly after: string;
  readonly keysMax: number;
  readonly timeoutMs: number;
}

export interface FoundKeys {
  /** The first matches, sorted. */
  readonly keys: readonly string[];
  /** The patterns that the servers refused to list. */
  readonly denied: readonly string[];
  /** How many keys have been compared. Absent once the scan is complete. */
  readonly searchedCount?: number;
}

/** The first scan reports its progress this often. */
const firstStepMs = 1000;
/** With one step in each poll, an open page keeps its server busy for about 5% of the time. */
const laterStepMs = 250;
/** The largest page that the servers give. */
const keysPerRequest = 1000;

/** A node's name finds its values, which its many orders and runs would bury. A filter with a slash finds those too. */
const matcherOf = (text: string): ((key: string) => boolean) => {
  const matches = wildcardMatcher(`*${text.toLowerCase()}*`);
  const searchesWholeKeys = /[/*]/.test(text);
  const searchedPart = (key: string): string => {
    if (searchesWholeKeys) return `${key}/`;
    return isBookkeepingKey(key) || parseOrderKey(key) !== undefined ? valueNameOf(key) : key;
  };
  return (key) => matches(searchedPart(key).toLowerCase());
};

class Scan {
  readonly #query: KeyQuery;
  readonly #matches: (key: string) => boolean;
  /** The patterns that are left. `#cursor` is the position in the first one. */
  readonly #patterns: string[];
  #cursor: string;
  found: Required<FoundKeys> = { keys: [], denied: [], searchedCount: 0 };

  constructor(query: KeyQuery) {
    this.#query = query;
    this.#matches = matcherOf(query.text);
    this.#patterns = [...query.patterns];
    this.#cursor = query.after;
  }

  get isComplete(): boolean {
    return this.#patterns.length === 0;
  }

  /** Makes one request. If it fails, the next call repeats it. */
  async advance(reader: Pick<StoreReader, 'list'>): Promise<void> {
    const [pattern] = this.#patterns;
    if (pattern === undefined) return;
    const { fallbacks, after, keysMax, timeoutMs } = this.#query;
    const page = await ifAllowed(
      reader.list(pattern, { after: this.#cursor, limit: keysPerRequest, timeoutMs }),
    );
    const listed = page?.futures.map(({ key }) => key) ?? [];
    const matching = listed.filter((key) => this.#matches(key));
    const { keys, denied, searchedCount } = this.found;
    if (page === undefined && denied.length === 0) this.#patterns.push(...fallbacks);
    this.found = {
      keys: [...new Set([...keys, ...matching])].sort().slice(0, keysMax),
      denied: page === undefined ? [...new Set([...denied, pattern])] : denied,
      searchedCount: searchedCount + listed.length,
    };
    // Lists are sorted, so once the result is full, nothing after its last key can get into it.
    const lastKey = this.found.keys[keysMax - 1];
    if (page?.next !== undefined && (lastKey === undefined || page.next < lastKey)) {
      this.#cursor = page.next;
    } else {
      this.#patterns.shift();
      this.#cursor = after;
    }
  }
}

/** The search of one open page. Its text and `after` must not change. */
export class KeySearch {
  #scan: Scan | undefined;
  #complete: FoundKeys | undefined;

  /** Continues the search for a short time, and returns what is known by then. After an error, the next step continues. */
  async step(reader: Pick<StoreReader, 'list'>, query: KeyQuery): Promise<FoundKeys> {
    const scan = (this.#scan ??= new Scan(query));
    const untilMs = performance.now() + (this.#complete === undefined ? firstStepMs : laterStepMs);
    while (!scan.isComplete && performance.now() < untilMs) await scan.advance(reader);
    if (scan.isComplete) {
      this.#complete = { keys: scan.found.keys, denied: scan.found.denied };
      this.#scan = undefined;
    }
    return this.#complete ?? scan.found;
  }
}
