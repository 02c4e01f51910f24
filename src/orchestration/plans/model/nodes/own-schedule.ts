/** Describes nodes without a relay, whose Puppet runs cannot be triggered. */
import { formatDuration } from '../../../../protocol/index.ts';
import type { OwnSchedule } from './node-record.ts';

const unitsMs = [24 * 3_600_000, 3_600_000, 60_000, 1_000] as const;

/** `nowMs` is cluster time, in milliseconds since 1970. */
export const ownScheduleText = (node: string, { lastReportMs }: OwnSchedule, nowMs: number): string => {
  const schedule = `${node} runs the Puppet agent on its own schedule`;
  if (lastReportMs === undefined) return `${schedule}, and has not reported yet`;
  const agoMs = Math.max(1_000, nowMs - lastReportMs);
  const unitMs = unitsMs.find((size) => agoMs >= size) ?? 1_000;
  return `${schedule}, most recently ${formatDuration(Math.floor(agoMs / unitMs) * unitMs)} ago`;
};
