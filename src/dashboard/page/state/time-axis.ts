/** A run's time axis: from its start to now, with space on the right for steps that have not started. */
import type { PlanRunView } from '../../models/index.ts';
import { tickText, ticksUntil } from './spans.ts';

/** In percent of the axis's width. */
export interface Bar {
  readonly left: number;
  readonly width: number;
}

export interface TimeAxis {
  readonly startMs: number;
  readonly endMs: number;
  /** The percentage of the width that shows elapsed time. The rest is for upcoming steps. */
  readonly pastWidth: number;
  readonly ticks: readonly { readonly left: number; readonly text: string }[];
}

/** The minimum width of a bar, in percent, so that a step that took no time is still visible. */
const barWidthMin = 0.6;
const upcomingWidth = 18;
const ticksMax = 6;
/** In percent. A tick that is closer to the end of the elapsed time would overlap the label "now". */
const tickLabelWidth = 7;
const durationMsMin = 1000;

export function timeAxisOf(
  { startedAtMs, endedAtMs, steps }: Pick<PlanRunView, 'startedAtMs' | 'endedAtMs' | 'steps'>,
  nowMs: number,
): TimeAxis {
  const startMs = startedAtMs ?? nowMs;
  // A step can appear to finish after the run, because cluster time and the nodes' clocks can differ a little.
  const stepTimesMs = steps.map((step) => step.endedAtMs ?? step.beganAtMs ?? 0);
  const endMs = Math.max(startMs + durationMsMin, endedAtMs ?? nowMs, ...stepTimesMs);
  const hasUpcoming = endedAtMs === undefined && steps.some((step) => step.beganAtMs === undefined);
  const pastWidth = hasUpcoming ? 100 - upcomingWidth : 100;
  const ticks = ticksUntil(endMs - startMs, ticksMax)
    .map((ms) => ({ left: (ms / (endMs - startMs)) * pastWidth, text: tickText(ms) }))
    .filter(({ left }) => left <= pastWidth - tickLabelWidth);
  return { startMs, endMs, pastWidth, ticks };
}

interface Interval {
  readonly beganAtMs?: number | undefined;
  readonly endedAtMs?: number | undefined;
}

/** The bar of a step or target that has started. If it has not finished, the bar extends to now. */
export function barOf({ beganAtMs, endedAtMs }: Interval, axis: TimeAxis): Bar | undefined {
  if (beganAtMs === undefined) return undefined;
  const percentAt = (ms: number): number =>
    Math.min(1, Math.max(0, ms - axis.startMs) / (axis.endMs - axis.startMs)) * axis.pastWidth;
  const left = Math.min(percentAt(beganAtMs), axis.pastWidth - barWidthMin);
  return { left, width: Math.max(barWidthMin, percentAt(endedAtMs ?? axis.endMs) - left) };
}

/** The placeholder bar of one of `count` upcoming steps, centred in its share of their space. Undefined once the run has finished. */
export function upcomingBar(position: number, count: number, { pastWidth }: TimeAxis): Bar | undefined {
  if (pastWidth === 100) return undefined;
  const slotWidth = (100 - pastWidth) / count;
  return { left: pastWidth + position * slotWidth + slotWidth * 0.1, width: slotWidth * 0.8 };
}
