/** The snapshot from which all views are computed. */
import type { NowView } from '../../models/index.ts';
import type { Offers } from '../actions/offers.ts';
import type { Facts } from '../facts/facts.ts';
import type { Incident } from '../incidents/incidents.ts';
import type { NodesPicture } from './nodes-picture.ts';
import type { PlansPicture } from './plans-picture.ts';
import type { WaitsPicture } from './waits-picture.ts';

export interface Picture {
  readonly facts: Facts;
  readonly waits: WaitsPicture;
  readonly nodes: NodesPicture;
  readonly plans: PlansPicture;
  readonly incidents: readonly Incident[];
  readonly calm: NowView['calm'];
  readonly offers: Offers;
}
