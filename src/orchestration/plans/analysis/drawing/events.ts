/**
 * What the transitions of a plan's net stand for.
 *
 * `skipped` means that a failure kept the step or target from starting, and `left out` that the step's condition was false.
 */

export type Event =
  /** The plan begins, or is over. */
  | { readonly kind: 'plan'; readonly what: 'begins' | 'ends' }
  /** All targets of the step together. */
  | { readonly kind: 'step'; readonly what: 'begins' | 'skipped' | 'left out'; readonly step: string }
  /** One target of a step. For an approval, the node name is empty. */
  | TargetEvent
  /** A silent transition, which only derives a fact from earlier events. */
  | { readonly kind: 'conclusion' };

export interface TargetEvent {
  readonly kind: 'target';
  readonly what: 'begins' | 'ok' | 'changed' | 'unchanged' | 'failed' | 'skipped' | 'left out';
  readonly step: string;
  readonly node: string;
  /** The targets of the step that are skipped as a result. */
  readonly skips?: readonly string[];
}

export const silentEvent: Event = { kind: 'conclusion' };
