/** What the manual says about a step. The checks do not ask the engine's rules, or a bug there would change both sides. */
import type { Step } from '../../../src/orchestration/plans/index.ts';

/** A step that makes up for a failure starts also after the window. */
export const keepsToWindow = ({ when }: Step): boolean =>
  !when.some(({ is }) => is === 'failed' || is === 'skipped');

export const nodesAtOnce = ({ concurrency = Infinity, turn }: Step): number =>
  Math.min(concurrency, turn?.atMost ?? Infinity);
