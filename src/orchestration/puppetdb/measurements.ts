/**
 * Removes the facts that change by themselves from a query's rows, except those that the query names. The Puppet module must do exactly
 * the same (`measurements.rb`), in every release. Stored digests depend on each list, so another list needs a question ID of its own: see
 * `reruns/steady-questions.ts`.
 */
import { isObject } from '../../lib/values/index.ts';

type Row = Readonly<Record<string, unknown>>;
type Path = readonly unknown[];

const wholeFacts: ReadonlySet<unknown> = new Set([
  'system_uptime',
  'uptime',
  'uptime_days',
  'uptime_hours',
  'uptime_seconds',
  'sp_uptime',
  'load_averages',
  'memoryfree',
  'memoryfree_mb',
  'swapfree',
  'swapfree_mb',
]);
const usage = ['available', 'available_bytes', 'capacity', 'used', 'used_bytes'];
/** By fact: the length of a measurement's path, and its last keys. */
const nested = new Map<unknown, { readonly length: number; readonly keys: Path }>([
  ['memory', { length: 3, keys: usage }],
  ['mountpoints', { length: 3, keys: usage }],
  ['processors', { length: 2, keys: ['speed'] }],
  ['system_profiler', { length: 2, keys: ['uptime'] }],
]);

// The extended list adds these, and the size of a ZFS mount.
/** Each path includes everything below it. */
const cloudPaths = [
  ['ec2_metadata', 'managed-ssh-keys', 'signer-cert'],
  ['ec2_metadata', 'managed-ssh-keys', 'signer-ocsp'],
  ['gce', 'instance', 'maintenanceEvent'],
  ['gce', 'instance', 'remainingCpuTime'],
  ['gce', 'instance', 'virtualClock'],
];
const cloudFacts: ReadonlySet<unknown> = new Set(cloudPaths.map(([fact]) => fact));
/** EC2 describes credentials in JSON text. The rest of that text, such as the instance profile, is configuration. */
const renewalTime = /"LastUpdated" *: *"[^"]*"/;
const sizes: ReadonlySet<string> = new Set(['size', 'size_bytes']);

const wordsIn = (query: unknown): readonly string[] => {
  if (Array.isArray(query)) return query.flatMap(wordsIn);
  return typeof query === 'string' ? (query.match(/\w+/g) ?? []) : [];
};

/** Where the column's value is among a node's facts. Undefined if it is no fact, or if the row does not show which. */
const pathOf = ({ path, name }: Row, column: string): Path | undefined => {
  if (column === 'value') return Array.isArray(path) ? path : typeof name === 'string' ? [name] : undefined;
  if (column !== 'facts' && !column.startsWith('facts.')) return undefined;
  return column
    .match(/"[^"]*"|[^.]+/g)
    ?.slice(1)
    .map((key) => key.replaceAll('"', ''));
};

const mapValues = (row: Row, map: (key: string, value: unknown) => unknown): Row =>
  Object.fromEntries(Object.entries(row).map(([key, value]) => [key, map(key, value)]));

export class Measurements {
  readonly list: 'basic' | 'extended';
  readonly #words: ReadonlySet<unknown>;

  constructor(query: unknown, list: Measurements['list']) {
    this.list = list;
    this.#words = new Set(wordsIn(query));
  }

  /** Measurements become null, which a digest treats as absent. */
  removeFrom(row: unknown): unknown {
    if (!isObject(row)) return row;
    const { facts } = row;
    const { href, data, ...others } = isObject(facts) ? facts : ({} as Row);
    const isFactset = typeof href === 'string' && Array.isArray(data) && Object.keys(others).length === 0;
    if (!isFactset) return mapValues(row, (column, value) => this.#without(pathOf(row, column), value));
    // Its hash covers all facts.
    return { ...row, hash: null, facts: { href, data: data.map((fact) => this.removeFrom(fact)) } };
  }

  #without(path: Path | undefined, value: unknown): unknown {
    if (path === undefined) return value;
    if (this.#isMeasurement(path)) return null;
    if (this.list === 'extended' && cloudFacts.has(path[0])) return this.#withoutInCloud(path, value);
    if (!isObject(value) || (path.length > 0 && !nested.has(path[0]))) return value;
    return mapValues(value, (key, inner) =>
      this.#isZfsSize(path, value, key) ? null : this.#without([...path, key], inner),
    );
  }

  #withoutInCloud(path: Path, value: unknown): unknown {
    const listed = cloudPaths.find((keys) => keys.every((key, at) => key === path[at]));
    if (listed !== undefined) return this.#isNamed(listed.at(-1)) ? value : null;
    if (isObject(value)) return mapValues(value, (key, inner) => this.#withoutInCloud([...path, key], inner));
    const isCredentialsInfo =
      path[0] === 'ec2_metadata' && path.at(-1) === 'info' && typeof value === 'string';
    return isCredentialsInfo && !this.#isNamed('LastUpdated') ? value.replace(renewalTime, '') : value;
  }

  /** A dataset's size is what it holds plus what its pool has free. Other file systems change their size only when they are resized. */
  #isZfsSize(path: Path, mount: Row, key: string): boolean {
    const isZfs = path.length === 2 && path[0] === 'mountpoints' && mount['filesystem'] === 'zfs';
    return this.list === 'extended' && isZfs && sizes.has(key) && !this.#isNamed(['mountpoints', key]);
  }

  #isNamed(keys: unknown): boolean {
    return wordsIn(keys).every((word) => this.#words.has(word));
  }

  #isMeasurement(path: Path): boolean {
    const [fact, key] = [path[0], path.at(-1)];
    if (wholeFacts.has(fact)) return !this.#words.has(fact);
    const { length, keys = [] } = nested.get(fact) ?? {};
    return path.length === length && keys.includes(key) && !(this.#words.has(fact) && this.#words.has(key));
  }
}
