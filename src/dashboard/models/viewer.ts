/** A part of the dashboard that has its own tab. */
export type Area =
  | 'home'
  | 'incidents'
  | 'approvals'
  | 'runs'
  | 'start'
  | 'schedules'
  | 'turns'
  | 'nodes'
  | 'reruns'
  | 'keys'
  | 'waits'
  | 'cluster';

/** What the frame around every page shows. */
export interface ViewerView {
  readonly kind: 'viewer';
  readonly name: string;
  /** The tabs to show, in order: those in which the viewer's permissions allow something. */
  readonly areas: readonly Area[];
  /** The plans that the viewer's roles name. */
  readonly plans: readonly string[];
  /** Those of them that the viewer may start. */
  readonly startable: readonly string[];
  /** How many incidents are active and not snoozed. */
  readonly incidents: number;
  /** How many approvals the viewer can give now. */
  readonly approvals: number;
}
