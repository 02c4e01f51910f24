/** A site in virtual time, whose dashboard records incidents and writes notes with the real code. */
import type { Client, Future, OpenAwait, Operation } from '../../../src/client/index.ts';
import type { ActionRequest, IncidentRow, NowView } from '../../../src/dashboard/models/index.ts';
import type { Rights } from '../../../src/dashboard/server/actions/rights.ts';
import { observationOf } from '../../../src/dashboard/server/history/observation.ts';
import { recordOnce } from '../../../src/dashboard/server/history/recorder.ts';
import {
  historyFactOf,
  type IncidentRecord,
  type Note,
} from '../../../src/dashboard/server/history/records.ts';
import { IncidentTracker } from '../../../src/dashboard/server/history/tracker.ts';
import { removeNote, writeNote } from '../../../src/dashboard/server/incidents/note-writes.ts';
import { nowView } from '../../../src/dashboard/server/views/now.ts';
import type { Snapshot } from '../../../src/dashboard/server/views/snapshot.ts';
import { connectionKey } from '../../../src/orchestration/waits/index.ts';
import { allRights, FakeFacts, future, nowMs, snapshotOf } from './fake-facts.ts';

const tickMs = 5000;
const startedAtMs = nowMs - 3600_000;

export class IncidentSite {
  readonly facts = new FakeFacts();
  rights: Rights = allRights;
  readonly #connections = new Map<string, Future>();
  /** What is stored under `incidents/`. */
  readonly stored = new Map<string, Future>();
  #tracker = new IncidentTracker();

  readonly #client = {
    batch: async (operations: readonly Operation[]) => {
      for (const operation of operations)
        if (operation.kind === 'resolve') this.#put(operation.key, operation.value);
        else this.stored.delete(operation.key);
      this.#loadHistory();
    },
    delete: async (key: string) => {
      this.stored.delete(key);
      this.#loadHistory();
    },
  } as unknown as Client;

  #put(key: string, value: Uint8Array): void {
    this.stored.set(key, future(key, 'ann', { state: 'resolved', value, changedAtMs: this.facts.nowMs }));
  }

  #loadHistory(): void {
    const records = new Map<string, IncidentRecord>();
    const notes = new Map<string, Map<string, Note>>();
    for (const fact of this.stored.values().map(historyFactOf))
      if (fact?.kind === 'record') records.set(fact.id, fact.record);
      else if (fact?.kind === 'note') notes.set(fact.id, new Map([[fact.note.who, fact.note]]));
    this.facts.history = { ...this.facts.history, records, notes };
  }

  /** Writes a key as another release of the dashboard would. */
  store(key: string, json: unknown): void {
    this.#put(key, Buffer.from(JSON.stringify(json)));
    this.#loadHistory();
  }

  get snapshot(): Snapshot {
    return snapshotOf(this.facts, this.rights);
  }

  get view(): NowView {
    return nowView(this.snapshot, { from: 0, count: 50 });
  }

  get rows(): readonly IncidentRow[] {
    return this.view.incidents.rows;
  }

  connect(...nodes: readonly string[]): void {
    this.#setConnections(nodes, {});
  }

  /** Also dates an earlier disconnection anew, as a restart of all servers does. */
  disconnect(...nodes: readonly string[]): void {
    this.#setConnections(nodes, { producerGoneSinceMs: this.facts.nowMs });
  }

  #setConnections(nodes: readonly string[], fields: Partial<Future>): void {
    for (const node of nodes)
      this.#connections.set(node, future(connectionKey(node), node, { changedAtMs: startedAtMs, ...fields }));
    this.facts.nodes = { ...this.facts.nodes, connections: this.#connections };
  }

  /** An await without a waiting record, as that of `futurestore await`. */
  addAwait(node: string, key: string): void {
    const open: OpenAwait = {
      principal: `agents:${node}`,
      clientName: 'cli',
      server: 's1',
      member: 1,
      sinceMs: this.facts.nowMs,
      alternatives: [{ keys: [key], hidden: 0 }],
    };
    if (!this.facts.states.has(key)) this.facts.states.set(key, undefined);
    this.facts.waits = { ...this.facts.waits, awaits: [...this.facts.waits.awaits, open] };
  }

  endAwaits(): void {
    this.facts.waits = { ...this.facts.waits, awaits: [] };
  }

  /** `isWhole`: false while the dashboard cannot read the cluster. */
  async pass(forMs: number, isWhole = true): Promise<void> {
    for (const endMs = this.facts.nowMs + forMs; this.facts.nowMs < endMs;) {
      this.facts.nowMs += tickMs;
      this.facts.history = { recordedSinceMs: this.facts.nowMs, ...this.facts.history };
      const { snapshot } = this;
      await recordOnce(this.#tracker, {
        client: this.#client,
        history: () => this.facts.history,
        observe: () => observationOf(snapshot, isWhole ? snapshot.incidents : [], isWhole),
        nowMs: () => this.facts.nowMs,
      });
    }
  }

  restartDashboard(downMs: number): void {
    this.facts.nowMs += downMs;
    this.#tracker = new IncidentTracker();
    this.facts.history = { ...this.facts.history, recordedSinceMs: this.facts.nowMs };
    for (const subject of this.facts.troubleSince.keys())
      this.facts.troubleSince.set(subject, this.facts.nowMs);
  }

  get #ann() {
    return {
      client: this.#client,
      principal: 'agents:ann',
      snapshot: this.snapshot,
      nowMs: () => this.facts.nowMs,
    };
  }

  /** Claims the row as the page has shown it. */
  claim(
    row: IncidentRow | undefined,
    fields: Partial<Extract<ActionRequest, { name: 'note' }>> = {},
  ): Promise<string> {
    const { id: incident = '', nodeCount = 0 } = row ?? {};
    return writeNote(this.#ann, {
      name: 'note',
      incident,
      nodeCount,
      isOnIt: true,
      text: 'new disk',
      forMs: 0,
      ...fields,
    });
  }

  snooze(row: IncidentRow | undefined): Promise<string> {
    return this.claim(row, { forMs: 72 * 3600_000 });
  }

  removeNote(row: IncidentRow | undefined): Promise<string> {
    return removeNote(this.#ann, row?.id ?? '');
  }
}
