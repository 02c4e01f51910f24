/** A run's time axis: from its start to now, with space on the right for steps that have not started. */
import type { PlanRunView } from '../../models/index.ts';
import { tickText, ticksUntil } from './spans.ts';

/** Of the whole width, in percent. */
export interface Bar {
  readonly left: number;
  readonly width: number;
}

export interface TimeAxis {
  readonly startMs: number;
  readonly endMs: number;
  /** How much of the width is for what has happened. The rest is for what is to come. */
  readonly pastWidth: number;
  readonly ticks: readonly { readonly left: number; readonly text: string }[];
}

/** So that a step that took no time can still be seen. */
const widthMin = 0.6;
const widthToCome = 18;
const ticksMax = 6;
/** A tick nearer to the end would be under the word that stands there. */
const widthOfTick = 7;

export function timeAxisOf(
  { startedAtMs, endedAtMs, steps }: Pick<PlanRunView, 'startedAtMs' | 'endedAtMs' | 'steps'>,
  nowMs: number,
): TimeAxis {
  const startMs = startedAtMs ?? nowMs;
  // Cluster time and the times of nodes can differ a little.
  const last = Math.max(startMs + 1000, ...steps.map((step) => step.endedAtMs ?? step.beganAtMs ?? 0));
  const endMs = Math.max(last, endedAtMs ?? nowMs);
  const isMoreToCome = endedAtMs === undefined && steps.some((step) => step.beganAtMs === undefined);
  const pastWidth = isMoreToCome ? 100 - widthToCome : 100;
  const ticks = ticksUntil(endMs - startMs, ticksMax)
    .map((ms) => ({ left: (ms / (endMs - startMs)) * pastWidth, text: tickText(ms) }))
    .filter(({ left }) => left <= pastWidth - widthOfTick);
  return { startMs, endMs, pastWidth, ticks };
}

interface Lasting {
  readonly beganAtMs?: number | undefined;
  readonly endedAtMs?: number | undefined;
}

/** Where something is drawn that has begun. Without an end it goes on until now. */
export function barOf({ beganAtMs, endedAtMs }: Lasting, axis: TimeAxis): Bar | undefined {
  if (beganAtMs === undefined) return undefined;
  const at = (ms: number): number =>
    Math.min(1, Math.max(0, ms - axis.startMs) / (axis.endMs - axis.startMs)) * axis.pastWidth;
  const left = Math.min(at(beganAtMs), axis.pastWidth - widthMin);
  return { left, width: Math.max(widthMin, at(endedAtMs ?? axis.endMs) - left) };
}

/** Where a step is drawn that has not begun: one after the other in the part for what is to come. Nowhere once the run is over. */
export function barToCome(position: number, count: number, { pastWidth }: TimeAxis): Bar | undefined {
  if (pastWidth === 100) return undefined;
  const room = (100 - pastWidth) / count;
  return { left: pastWidth + position * room + room * 0.1, width: room * 0.8 };
}
