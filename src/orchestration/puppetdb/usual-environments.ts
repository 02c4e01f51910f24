/**
 * Each node's usual environment. It is kept in the store, so that a one-off run is also recognized after a restart of the service.
 *
 * - A new node's first real run defines it.
 * - The third consecutive real run in another environment moves the node there.
 * - For a day, a return to the environment that it has left is meant at once.
 */
import { limits } from '../../protocol/index.ts';
import { list, object, optional, readRecord, text, wholeNumber } from '../../protocol/schemas/index.ts';
import { awayAfterRun, hasMoved } from '../reruns/index.ts';
import { timeOf } from './node-listing.ts';
import { trialOf, type NodeRuns } from './node-runs.ts';
import { pollRows, type SendRequest } from './question-queries.ts';

interface Entry {
  readonly usual: string;
  readonly former?: string | undefined;
  /** When it left `former`. */
  readonly movedAtMs?: number | undefined;
  /** Its consecutive runs elsewhere. `catalogMs` identifies the last one, so that two services count it once. */
  readonly away?:
    { readonly environment: string; readonly runs: number; readonly catalogMs: number } | undefined;
}

const formerKeptMs = 24 * 3_600_000;
/** How many reports are searched for those runs, which noop runs can separate. */
const reportsMax = 10;
/** Leaves room for the rest of the record. */
const entriesBytesMax = limits.valueBytesMax - 1024;

const schema = object({
  settled: list(object({ usual: text, nodes: list(text) })),
  moving: list(
    object({
      node: text,
      usual: text,
      former: optional(text),
      movedAtMs: optional(wholeNumber(0)),
      away: optional(object({ environment: text, runs: wholeNumber(0), catalogMs: wholeNumber(0) })),
    }),
  ),
});

const realEnvironmentOf = (runs: NodeRuns): string | undefined =>
  trialOf(runs, ['catalog'], () => true) === undefined ? runs.catalog?.environments[0] : undefined;

const isMoving = ({ former, away }: Entry): boolean => (former ?? away) !== undefined;

/** `reportedRuns`: how many real runs in the same environment the reports show directly before this one. */
const nextEntry = (entry: Entry | undefined, runs: NodeRuns, reportedRuns: number): Entry | undefined => {
  const environment = realEnvironmentOf(runs);
  if (environment === undefined) return entry;
  if (entry === undefined || environment === entry.former) return { usual: environment };
  const { usual, former, movedAtMs, away } = entry;
  const catalogMs = timeOf(runs.row['catalog_timestamp']);
  if (environment === usual && former !== undefined && catalogMs > (movedAtMs ?? 0) + formerKeptMs)
    return { usual };
  if (environment === usual) return away === undefined ? entry : { usual, former, movedAtMs };
  if (away?.catalogMs === catalogMs) return entry;
  const next = {
    environment,
    runs: Math.max(reportedRuns + 1, awayAfterRun(away, environment).runs),
    catalogMs,
  };
  if (hasMoved(next)) return { usual: environment, former: usual, movedAtMs: catalogMs };
  return { usual, former, movedAtMs, away: next };
};

/** The polls miss runs while the service is down. */
const reportedRunsBefore = async (
  send: SendRequest,
  node: string,
  runs: NodeRuns,
  signal: AbortSignal,
): Promise<number> => {
  const where = ['and', ['=', 'certname', node], ['<', 'receive_time', runs.row['catalog_timestamp']]];
  const extract = ['extract', ['environment', 'noop', 'receive_time'], where];
  const paging = [
    ['order_by', [['receive_time', 'desc']]],
    ['limit', reportsMax],
  ];
  const real = (await pollRows(send, ['reports', extract, ...paging], signal)).filter(
    (row) => row['noop'] !== true,
  );
  const firstOther = real.findIndex((row) => row['environment'] !== realEnvironmentOf(runs));
  return firstOther < 0 ? real.length : firstOther;
};

export class UsualEnvironments {
  #entries = new Map<string, Entry>();
  /** That of the stored record from which the entries come. */
  #revision: number | undefined;
  /** The nodes that have run or left since the record was last saved. */
  readonly #unsaved = new Set<string>();
  #hasChanges = false;

  isUsual(node: string, environment: string): boolean {
    const entry = this.#entries.get(node);
    return entry === undefined || environment === entry.usual || environment === entry.former;
  }

  noteChange(node: string): void {
    this.#unsaved.add(node);
  }

  /** Takes over a record that this service or another has written. */
  load(stored: { readonly revision: number; readonly value: Uint8Array } | undefined): void {
    if (stored === undefined || stored.revision === this.#revision) return;
    this.#revision = stored.revision;
    const read = readRecord(
      stored.value,
      { what: 'the environments', bytesMax: limits.valueBytesMax, depthMax: 8 },
      schema,
    );
    this.#hasChanges = !read.ok;
    if (!read.ok) return;
    this.#entries = new Map<string, Entry>([
      ...read.value.settled.flatMap(({ usual, nodes }) => nodes.map((node) => [node, { usual }] as const)),
      ...read.value.moving.map(({ node, ...entry }) => [node, entry] as const),
    ]);
  }

  /** Notes the nodes that have left while the service was down. */
  noteAll(active: Iterable<string>): void {
    for (const node of [...active, ...this.#entries.keys()]) this.#unsaved.add(node);
  }

  /** Applies the noted changes, and passes the record to `save` if they have changed it. After a failure, it can be called again. */
  async update(
    nodes: ReadonlyMap<string, NodeRuns>,
    io: { readonly send: SendRequest; readonly save: (record: object) => Promise<unknown> },
    signal: AbortSignal,
  ): Promise<void> {
    for (const node of this.#unsaved) {
      const [entry, runs] = [this.#entries.get(node), nodes.get(node)];
      let next = runs && nextEntry(entry, runs, 0);
      if (runs !== undefined && next !== entry && next?.away !== undefined)
        next = nextEntry(entry, runs, await reportedRunsBefore(io.send, node, runs, signal));
      if (next === entry) continue;
      this.#hasChanges = true;
      if (next === undefined) this.#entries.delete(node);
      else this.#entries.set(node, next);
    }
    if (this.#hasChanges) await io.save(this.#record());
    this.#hasChanges = false;
    this.#unsaved.clear();
  }

  /** If not all nodes fit, settled ones are left out. Their next run then defines their environment again. */
  #record(): object {
    const settled = new Map<string, string[]>();
    const moving: object[] = [];
    let bytes = 0;
    const entries = [...this.#entries].sort(
      ([, one], [, other]) => Number(isMoving(other)) - Number(isMoving(one)),
    );
    for (const [node, entry] of entries) {
      const group = isMoving(entry) ? undefined : settled.get(entry.usual);
      bytes +=
        Buffer.byteLength(JSON.stringify(group === undefined ? { nodes: [node], ...entry } : node)) + 1;
      if (bytes > entriesBytesMax) break;
      if (isMoving(entry)) moving.push({ node, ...entry });
      else if (group === undefined) settled.set(entry.usual, [node]);
      else group.push(node);
    }
    return { settled: [...settled].map(([usual, nodes]) => ({ usual, nodes })), moving };
  }
}
