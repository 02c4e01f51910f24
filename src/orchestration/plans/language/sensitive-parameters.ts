/** Follows a plan's `Sensitive` parameters to its tasks, also through sub-plans. Only a task's own metadata gets a value encrypted. */
import type { Step } from '../plan.ts';
import { referencesIn } from './interpolation.ts';
import { isMap } from './parts.ts';
import type { YamlPart } from './parts.ts';
import { forMessage } from './problems.ts';

/** The plan's parameters that have a sensitive value: by their type, or because an outer plan passes one (`inherited`). */
export const sensitiveNames = (
  plan: YamlPart,
  values: ReadonlyMap<string, unknown>,
  inherited: ReadonlySet<string> | undefined,
): ReadonlySet<string> => {
  const isSensitive = (name: string): boolean => {
    const type = plan.field('parameters')?.field(name)?.field('type')?.value;
    return inherited?.has(name) === true || (typeof type === 'string' && /\bSensitive\b/.test(type));
  };
  return new Set([...values.keys()].filter((name) => values.get(name) !== null && isSensitive(name)));
};

/** The names in a step's `parameters` that get such a value. `written` is the step before the substitution, and `step` after it. */
export const sensitiveArguments = (
  written: YamlPart,
  step: YamlPart,
  names: ReadonlySet<string>,
): ReadonlySet<string> => {
  const before = written.field('parameters');
  const after = step.field('parameters')?.value;
  if (names.size === 0 || before === undefined || !isMap(after)) return new Set();
  const usesSensitiveValue = (argument: string): boolean => {
    // With `parameters: $all`, one reference supplies every argument.
    const source = isMap(before.value) ? before.field(argument)?.value : before.value;
    return referencesIn(JSON.stringify(source ?? null)).some(({ name }) => names.has(name));
  };
  return new Set(Object.keys(after).filter(usesSensitiveValue));
};

export const warnOfUnmarkedSecrets = (
  step: YamlPart,
  work: Step['work'],
  sensitive: ReadonlySet<string>,
): void => {
  if (work.kind !== 'task') return;
  for (const name of sensitive)
    if (Object.hasOwn(work.parameters, name))
      step.reportWarning(
        `${forMessage(name)} gets a Sensitive value, which is stored in plain text for everyone who can read the run, because the task ${work.name} does not mark it: add "sensitive": true to that parameter in the task's metadata`,
      );
};
