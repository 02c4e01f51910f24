import type { NowView } from '../../models/index.ts';
import type { Offers } from '../actions/offers.ts';
import type { Facts } from '../facts/facts.ts';
import { incidentsOf, type Incident } from '../incidents/incidents.ts';
import { nodeSymptoms } from '../incidents/node-symptoms.ts';
import { planSymptoms, workingPlans } from '../incidents/plan-symptoms.ts';
import { serverSymptoms } from '../incidents/server-symptoms.ts';
import type { Symptom } from '../incidents/symptom.ts';
import { turnSymptoms } from '../incidents/turn-symptoms.ts';
import { waitSymptoms } from '../incidents/wait-symptoms.ts';
import { nodesPicture, type NodesPicture } from './nodes-picture.ts';
import { calmOf } from './now.ts';
import type { Picture } from './picture.ts';
import { plansPicture, type PlansPicture } from './plans-picture.ts';
import { waitsPicture, type WaitsPicture } from './waits-picture.ts';

/** Caches a computed value until its inputs change. */
class Kept<Value> {
  #from: readonly unknown[] = [];
  #value: Value | undefined;

  /** `make` gets what was computed before. */
  get(from: readonly unknown[], make: (before: Value | undefined) => Value): Value {
    const isSame =
      from.length === this.#from.length && from.every((fact, index) => fact === this.#from[index]);
    if (this.#value !== undefined && isSame) return this.#value;
    this.#from = from;
    this.#value = make(this.#value);
    return this.#value;
  }
}

/** Computes each part of the picture only when a view needs it, and not again for the next view. */
export class Painter implements Picture {
  readonly facts: Facts;
  readonly #waits = new Kept<WaitsPicture>();
  readonly #nodes = new Kept<NodesPicture>();
  readonly #plans = new Kept<PlansPicture>();
  #plansUntilMs = Infinity;
  /** Nothing changes in the store when a window closes. */
  #windowsClosed = 0;
  readonly #incidents = new Kept<readonly Incident[]>();
  readonly #servers = new Kept<string>();
  readonly #waitSymptoms = new Kept<readonly Symptom[]>();
  readonly #nodeSymptoms = new Kept<readonly Symptom[]>();
  readonly #calm = new Kept<NowView['calm']>();

  readonly #offers: () => Offers;
  readonly #shared: Painter | undefined;

  /** `shared`: another viewer's painter of the same facts, for the parts that do not depend on offers. */
  constructor(facts: Facts, offers: () => Offers, shared?: Painter) {
    this.#shared = shared;
    this.facts = facts;
    this.#offers = offers;
  }

  get offers(): Offers {
    return this.#offers();
  }

  get waits(): WaitsPicture {
    if (this.#shared !== undefined) return this.#shared.waits;
    return this.#waits.get([this.facts.waits], () => waitsPicture(this.facts, this.nodes, this.plans));
  }

  get nodes(): NodesPicture {
    if (this.#shared !== undefined) return this.#shared.nodes;
    return this.#nodes.get([this.facts.waits, this.facts.nodes], (before) =>
      nodesPicture(this.facts, before),
    );
  }

  get plans(): PlansPicture {
    if (this.#shared !== undefined) return this.#shared.plans;
    const { plans, nowMs } = this.facts;
    if (nowMs >= this.#plansUntilMs) this.#windowsClosed += 1;
    const picture = this.#plans.get([plans, this.#windowsClosed], () => plansPicture(plans, nowMs));
    this.#plansUntilMs = picture.untilMs;
    return picture;
  }

  get incidents(): readonly Incident[] {
    const common = this.#shared ?? this;
    return this.#incidents.get([...this.#parts, this.facts.history], () => {
      const symptoms = [
        ...serverSymptoms(this.facts),
        ...turnSymptoms(this),
        ...common.#waitSymptoms.get([this.waits], () => waitSymptoms(common)),
        ...planSymptoms(this),
        ...common.#nodeSymptoms.get([...common.#parts, this.facts.history], () => nodeSymptoms(common)),
      ];
      return incidentsOf(symptoms, workingPlans(this.plans));
    });
  }

  get calm(): NowView['calm'] {
    if (this.#shared !== undefined) return this.#shared.calm;
    return this.#calm.get(this.#parts, () => calmOf(this));
  }

  /** The status is another one each time, though servers are rarely in trouble. */
  get #parts(): readonly unknown[] {
    const servers = this.#servers.get([this.facts.status], () => JSON.stringify(serverSymptoms(this.facts)));
    return [this.waits, this.nodes, this.plans, servers, this.facts.status?.members.length, this.offers];
  }
}
