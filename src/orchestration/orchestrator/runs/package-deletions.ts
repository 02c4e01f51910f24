/**
 * Which stored packages (encrypted catalogs, scripts and task files) a finished run no longer needs.
 *
 * A package is stored apart from its run, under its digest, and split into numbered parts with one key each.
 */
import { limits, type Operation } from '../../../protocol/index.ts';
import { isSigned, type Plan, type StoredPackage } from '../../plans/model/index.ts';
import { orderKey, packagePartKey } from '../../../protocol/keys/index.ts';
import { readSignedWork, readStoredPackage } from '../../plans/records/index.ts';
import type { RunFacts } from '../../plans/engine/index.ts';

/** The packages of the plan's encrypted catalogs. Each is named inside the signed text of an `apply` step. Unreadable ones are skipped. */
const catalogPackagesOf = ({ steps }: Plan): readonly StoredPackage[] =>
  steps
    .flatMap(({ work }) => (work.kind === 'apply' ? work.sections : []))
    .flatMap((section) => {
      const signed = section.kind === 'catalog' ? readSignedWork(section.signed.text) : undefined;
      if (signed?.ok !== true || signed.value.kind !== 'encrypted_catalog') return [];
      const stored = readStoredPackage(signed.value.content);
      return stored.ok ? stored.value : [];
    });

/**
 * The package of a script or task (`work.sent`) stays in the store so that its step can be repeated. It is obsolete if every target has kept
 * a copy, or if the work is signed, since signed work cannot be repeated.
 */
const obsoleteProgramPackagesOf = ({ id, run: { plan }, orders }: RunFacts): readonly StoredPackage[] =>
  plan.steps.flatMap((step) => {
    const { name, work, targets } = step;
    if (!('sent' in work) || work.sent === undefined) return [];
    // A plan named `rerun` repeats a step on only some of its targets. The others may still need the package.
    if (plan.name === 'rerun') return [];
    const hasKeptCopy = (node: string): boolean => {
      const firstAttempt = orders.get(orderKey(node, id, `${name}.1`));
      return firstAttempt?.result?.keepsSent === true;
    };
    return isSigned(step) || targets.every(hasKeptCopy) ? work.sent : [];
  });

/** The deletions of the packages' parts. They are capped at one write, because the number of parts comes unchecked from a client. */
export const packageDeletions = (facts: RunFacts): readonly Operation[] => {
  const packages = [...catalogPackagesOf(facts.run.plan), ...obsoleteProgramPackagesOf(facts)];
  const deletions: Operation[] = [];
  for (const { digest, parts: count } of packages)
    for (let part = 0; part < count && deletions.length < limits.operationsPerWriteMax; part += 1)
      deletions.push({ kind: 'delete', key: packagePartKey(digest, part), preconditions: {} });
  return deletions;
};
