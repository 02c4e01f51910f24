/**
 * Computes and caches the snapshot that views read: the waits, nodes, plan runs and incidents, derived from the raw cluster data (`facts`).
 * Only the actions on offer (`offers`) and the incidents differ between viewers who share their facts.
 */
import type { NowView } from '../../models/index.ts';
import type { ActionOffers } from '../actions/offers.ts';
import type { Facts } from '../facts/facts.ts';
import { incidentsOf, type Incident } from '../incidents/incidents.ts';
import { nodeSymptoms } from '../incidents/node-symptoms.ts';
import { planSymptoms, runningPlansWithNodes } from '../incidents/plan-symptoms.ts';
import { rerunSymptoms } from '../incidents/rerun-symptoms.ts';
import { serverSymptoms } from '../incidents/server-symptoms.ts';
import type { Symptom } from '../incidents/symptom.ts';
import { turnSymptoms } from '../incidents/turn-symptoms.ts';
import { waitSymptoms } from '../incidents/wait-symptoms.ts';
import { nodesSnapshot, type NodesSnapshot } from './nodes-snapshot.ts';
import { healthyCounts } from './now.ts';
import type { Snapshot } from './snapshot.ts';
import { plansSnapshot, type PlansSnapshot } from './plans-snapshot.ts';
import { waitsSnapshot, type WaitsSnapshot } from './waits-snapshot.ts';

/** Caches a computed value until its inputs change. */
class Memo<Value> {
  #inputs: readonly unknown[] = [];
  #value: Value | undefined;

  /** `compute` receives the previous value. */
  get(inputs: readonly unknown[], compute: (previous: Value | undefined) => Value): Value {
    const isSame =
      inputs.length === this.#inputs.length && inputs.every((input, index) => input === this.#inputs[index]);
    if (this.#value !== undefined && isSame) return this.#value;
    this.#inputs = inputs;
    this.#value = compute(this.#value);
    return this.#value;
  }

  clear(): void {
    this.#value = undefined;
  }
}

/** Computes each part of the snapshot on first use, and again only after its inputs have changed. */
export class LazySnapshot implements Snapshot {
  readonly facts: Facts;
  readonly #waits = new Memo<WaitsSnapshot>();
  readonly #nodes = new Memo<NodesSnapshot>();
  readonly #plans = new Memo<PlansSnapshot>();
  /** When the time window of a run closes next. That outdates `#plans`, although nothing changes in the store. */
  #plansValidUntilMs = Infinity;
  readonly #incidents = new Memo<readonly Incident[]>();
  readonly #serverSymptomsJson = new Memo<string>();
  readonly #waitSymptoms = new Memo<readonly Symptom[]>();
  readonly #nodeSymptoms = new Memo<readonly Symptom[]>();
  readonly #healthyCounts = new Memo<NowView['calm']>();

  readonly #offers: () => ActionOffers;
  readonly #shared: LazySnapshot | undefined;

  /** `shared`: another viewer's snapshot of the same facts, for the parts that do not depend on permissions. */
  constructor(facts: Facts, offers: () => ActionOffers, shared?: LazySnapshot) {
    this.#shared = shared;
    this.facts = facts;
    this.#offers = offers;
  }

  get offers(): ActionOffers {
    return this.#offers();
  }

  get waits(): WaitsSnapshot {
    if (this.#shared !== undefined) return this.#shared.waits;
    // Each poll of the cluster replaces `facts.waits`, so changes to nodes and plans are picked up with the next poll.
    return this.#waits.get([this.facts.waits], () => waitsSnapshot(this.facts, this.nodes, this.plans));
  }

  get nodes(): NodesSnapshot {
    if (this.#shared !== undefined) return this.#shared.nodes;
    return this.#nodes.get([this.facts.waits, this.facts.nodes], (previous) =>
      nodesSnapshot(this.facts, previous),
    );
  }

  get plans(): PlansSnapshot {
    if (this.#shared !== undefined) return this.#shared.plans;
    const { plans, nowMs } = this.facts;
    if (nowMs >= this.#plansValidUntilMs) this.#plans.clear();
    const snapshot = this.#plans.get([plans], () => plansSnapshot(plans, nowMs));
    this.#plansValidUntilMs = snapshot.outdatedAtMs;
    return snapshot;
  }

  /** The observed problems (symptoms), grouped into incidents. */
  get incidents(): readonly Incident[] {
    return this.#incidents.get(this.#incidentInputs(), () => {
      const symptoms = [
        ...serverSymptoms(this.facts),
        ...turnSymptoms(this),
        ...this.#cachedWaitSymptoms(),
        ...planSymptoms(this),
        ...this.#cachedNodeSymptoms(),
        ...rerunSymptoms(this),
      ];
      return incidentsOf(symptoms, runningPlansWithNodes(this.plans));
    });
  }

  #cachedWaitSymptoms(): readonly Symptom[] {
    if (this.#shared !== undefined) return this.#shared.#cachedWaitSymptoms();
    return this.#waitSymptoms.get([this.waits], () => waitSymptoms(this));
  }

  #cachedNodeSymptoms(): readonly Symptom[] {
    if (this.#shared !== undefined) return this.#shared.#cachedNodeSymptoms();
    return this.#nodeSymptoms.get(this.#incidentInputs(), () => nodeSymptoms(this));
  }

  /** Counts of what is healthy. */
  get calm(): NowView['calm'] {
    if (this.#shared !== undefined) return this.#shared.calm;
    return this.#healthyCounts.get(this.#healthInputs(), () => healthyCounts(this));
  }

  #incidentInputs(): readonly unknown[] {
    return [...this.#healthInputs(), this.facts.history, this.facts.reruns];
  }

  /** The memo inputs that the incidents and the healthy counts have in common. */
  #healthInputs(): readonly unknown[] {
    const { status } = this.facts;
    // The servers' status is a new object after each poll, and would defeat the cache. Compare their symptoms and their number instead.
    const serverSymptomsJson = this.#serverSymptomsJson.get([status], () =>
      JSON.stringify(serverSymptoms(this.facts)),
    );
    return [this.waits, this.nodes, this.plans, serverSymptomsJson, status?.members.length, this.offers];
  }
}
