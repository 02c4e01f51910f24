/** Facts of a cluster that isn't there, for tests of the views. */
import type { Future } from '../../../src/client/index.ts';
import { nodeRun, TurnQueues, type StoredRecord } from '../../../src/orchestration/waits/index.ts';
import { type Wait } from '../../../src/protocol/waiting/index.ts';
import { RunRecords } from '../../../src/orchestration/plans/engine/index.ts';
import { parsePlanOrOrderKey } from '../../../src/protocol/keys/index.ts';
import type {
  Facts,
  PlanRunFact,
  WaitingRecordFact,
  PuppetRunFact,
} from '../../../src/dashboard/server/facts/facts.ts';
import { offersFor } from '../../../src/dashboard/server/actions/offers.ts';
import { noRights, type Rights } from '../../../src/dashboard/server/actions/rights.ts';
import { LazySnapshot } from '../../../src/dashboard/server/views/lazy-snapshot.ts';

export const nowMs = 1_800_000_000_000;

export const future = (key: string, producer: string, rest: Partial<Future> = {}): Future => ({
  key,
  generation: 1,
  state: 'pending',
  revision: 1,
  contentType: 'text/plain',
  sensitive: false,
  producer: `agents:${producer}`,
  changedAtMs: nowMs - 60_000,
  ...rest,
});

/** Counts how many of its entries are looked at. */
class CountedMap<Key, Value> extends Map<Key, Value> {
  looks = 0;

  override get(key: Key): Value | undefined {
    this.looks += 1;
    return super.get(key);
  }

  override has(key: Key): boolean {
    this.looks += 1;
    return super.has(key);
  }

  override *entries(): MapIterator<[Key, Value]> {
    for (const entry of super.entries()) {
      this.looks += 1;
      yield entry;
    }
  }

  override *values(): MapIterator<Value> {
    for (const [, value] of this.entries()) yield value;
  }

  override *keys(): MapIterator<Key> {
    for (const [key] of this.entries()) yield key;
  }

  override [Symbol.iterator](): MapIterator<[Key, Value]> {
    return this.entries();
  }
}

export class FakeFacts implements Facts {
  nowMs = nowMs;
  readonly states = new CountedMap<string, Future | undefined>();
  readonly records = new CountedMap<string, WaitingRecordFact>();
  readonly runs = new CountedMap<string, ReadonlyMap<string, PuppetRunFact>>();
  readonly planRuns = new Map<string, PlanRunFact>();
  readonly leaders = [];
  readonly missingDataWarnings = [];
  readonly troubleSince = new Map<string, number>();
  readonly clusterId = 'c1c1c1c1c1c1';
  clusterName = '';
  history: Facts['history'] = { records: new Map(), notes: new Map(), isLoaded: true };
  status: Facts['status'];
  waits: Facts['waits'] = {
    awaits: [],
    silent: [],
    records: this.records,
    states: this.states,
    similarKeys: new Map(),
    futuresByPattern: new Map(),
  };
  nodes: Facts['nodes'] = { runs: this.runs, nodeRecords: new Map(), connections: new Map() };
  plans: Facts['plans'] = { runs: this.planRuns, turns: { queues: new TurnQueues(), changeCount: 0 } };
  reruns: Facts['reruns'] = { isLoaded: true, missed: [] };
  schedules: Facts['schedules'] = { known: [] };
  publications: Facts['publications'] = { of: () => ({ kind: 'hidden' }) };
  selectorFacts: Facts['selectorFacts'] = {};

  get looks(): number {
    return this.states.looks + this.records.looks + this.runs.looks;
  }

  addRun(node: string, id: string, outcome?: Readonly<Record<string, unknown>>, changedAtMs = nowMs): void {
    const settled = { state: 'resolved', value: Buffer.from(JSON.stringify(outcome ?? {})) } as const;
    const run = future(`nodes/${node}/runs/${id}`, node, { changedAtMs, ...(outcome && settled) });
    const fact = { future: run, run: nodeRun(run, undefined) };
    this.runs.set(node, new Map([...(this.runs.get(node) ?? []), [id, fact]]));
    this.nodes = { ...this.nodes };
  }

  /** The node waits for keys of others, and announces what it publishes after that. `instead`: other sets that would do as well. */
  addWait(
    node: string,
    keys: readonly string[],
    owes: readonly string[] = [],
    instead: readonly (readonly string[])[] = [],
  ): void {
    const run = 'r1';
    const key = `nodes/${node}/waiting/${run}`;
    const sets = [keys, ...instead];
    const wait: Wait = { kind: 'sets', sets, what: `File[/etc/${node}]` };
    const record = { run, waits: [wait], owes: owes.map((key) => ({ key })) };
    const stored: StoredRecord = { key, revision: 1, principal: `agents:${node}`, record };
    this.records.set(key, { stored, writtenAtMs: nowMs - 60_000 });
    for (const one of sets.flat()) if (!this.states.has(one)) this.states.set(one, undefined);
    for (const owed of owes) this.states.set(owed, future(owed, node));
    this.waits = { ...this.waits };
  }

  /** Also for orders and results. */
  addPlanPart(part: Future): void {
    const place = parsePlanOrOrderKey(part.key);
    if (place === undefined) throw new Error(`${part.key} has nothing to do with a plan`);
    const { records, changes } = this.planRuns.get(place.run) ?? { records: new RunRecords(), changes: 0 };
    records.set(place, part);
    this.planRuns.set(place.run, { records, changes: changes + 1 });
    this.plans = { ...this.plans };
  }
}

export const allRights: Rights = { ...noRights, may: () => true };

export const snapshotOf = (facts: FakeFacts, rights: Rights = noRights): LazySnapshot => {
  const offers = offersFor(rights, undefined);
  return new LazySnapshot(facts, () => offers);
};
