/** The findings of a check as plain JSON data: what `plan check --json` prints, and what programs get. */
import { uncheckedText, type AwaitedKey, type PlanSoundness } from '../../plans/analysis/index.ts';
import type { PlanFindings } from './check.ts';

export interface CheckReport {
  /** Whether the plan always finishes. Null if the check ran out of time or memory. */
  readonly sound: boolean | null;
  /** The shortest way in which the plan gets stuck. */
  readonly trouble: (NonNullable<PlanSoundness['trouble']> & { readonly isShortest: true }) | null;
  /** The steps that can never run. */
  readonly neverRun: readonly string[];
  /** What each step's failure leads to. */
  readonly ifFails: PlanSoundness['ifFails'];
  /** The plan's keywords that the check does not model. */
  readonly unchecked: PlanSoundness['unchecked'];
  /** How many catalogs the plan applies, and how many of them the check could examine. */
  readonly catalogs: PlanFindings['catalogs'];
  /** The recovery steps, which can start even after the run's time window has closed. */
  readonly afterWindow: readonly string[];
  readonly keys: readonly AwaitedKey[];
  readonly problems: readonly string[];
  /** What the plan's author probably did not mean, each with its file and line. */
  readonly warnings: readonly string[];
  /** What the check could not know. */
  readonly unknown: readonly string[];
}

export const checkReport = (findings: PlanFindings): CheckReport => {
  const {
    soundness,
    catalogs,
    keys,
    stepsBlockedByKeptTurns: stepsBehindKeptTurns,
    afterWindow,
    runtimeKeys: waitsOutsideCatalogs,
    skippedOffline,
  } = findings;
  const keptTurnProblems = stepsBehindKeptTurns.map(
    (step) =>
      `step ${step} can wait for a turn that a failed node keeps, until that node is repaired or released, or the plan times out`,
  );
  // Of what the check does not model, only the parts that may contain waits make its answer uncertain.
  const keywordsHidingWaits = soundness.unchecked.filter(({ hidesWaits }) => hidesWaits).map(uncheckedText);
  return {
    sound: soundness.isSound ?? null,
    catalogs,
    trouble: soundness.trouble === undefined ? null : { isShortest: true, ...soundness.trouble },
    neverRun: soundness.neverRun,
    ifFails: soundness.ifFails,
    unchecked: soundness.unchecked,
    afterWindow,
    keys: keys.awaited,
    problems: [...keys.problems, ...keptTurnProblems],
    warnings: findings.warnings,
    unknown: [...keys.unknown, ...waitsOutsideCatalogs, ...keywordsHidingWaits, ...skippedOffline],
  };
};
