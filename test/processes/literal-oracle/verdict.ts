/** Compares what a case did with a future to what it did with the literal value. */
import { isSecret, secretWord, type Case, type Form, type Future } from './cases.ts';

export type Timing = 'present' | 'late' | 'rejected';

interface Resource {
  readonly ref: string;
  readonly failed: boolean;
  readonly skipped: boolean;
  /** Lines that start with `has` for a parameter, `runs` for a command, or `event`. */
  readonly effects: readonly string[];
  readonly messages: readonly string[];
  /** Its entry in Puppet's report. */
  readonly reported: string;
}

/** What recorder.rb writes, and Puppet's log. */
export interface Recording {
  readonly resources: readonly Resource[];
  /** The files of each case. */
  readonly before: Readonly<Record<string, readonly string[]>>;
  readonly after: Readonly<Record<string, readonly string[]>>;
  /** The references of the resources that were applied. */
  readonly order: readonly string[];
  readonly log: readonly string[];
}

export type Verdict =
  { readonly kind: 'works' } | { readonly kind: 'fails clearly' | 'wrong'; readonly reason: string };

export const owns = ({ id, resources }: Case, text: string): boolean =>
  text.includes(id) || resources?.test(text) === true;

const resourcesOf = (one: Case, run: Recording): Resource[] =>
  run.resources.filter(({ ref }) => owns(one, ref));

const isDependentApplied = ({ id }: Case, run: Recording): boolean =>
  run.resources.some(({ ref, skipped }) => ref === `Notify[after ${id}]` && !skipped);

const errorsOf = (one: Case, run: Recording): string[] => [
  ...new Set([
    ...resourcesOf(one, run).flatMap(({ failed, messages }) => (failed ? messages : [])),
    ...run.log.filter((line) => line.startsWith('Error: ') && owns(one, line)),
  ]),
];

/** Why a run with the literal value is no oracle for the case. */
export const literalProblem = (one: Case, run: Recording): string | undefined =>
  errorsOf(one, run)[0] ?? (isDependentApplied(one, run) ? undefined : 'it was skipped');

const effectsOf = (one: Case, run: Recording): string[] => [
  ...(run.after[one.id] ?? []),
  ...resourcesOf(one, run).flatMap(({ ref, effects }) => effects.map((effect) => `${ref} ${effect}`)),
];

/** An effect that happens twice is a difference too. */
const difference = (expected: readonly string[], actual: readonly string[]): string | undefined => {
  const missing = [...expected];
  const extra = actual.filter((effect) => {
    const index = missing.indexOf(effect);
    if (index >= 0) missing.splice(index, 1);
    return index < 0;
  });
  return missing.length + extra.length === 0 ? undefined : JSON.stringify({ missing, extra });
};

/** The first resource that was applied at another place than with literal values. */
export const firstMoved = (literal: Recording, run: Recording): string | undefined => {
  const expected = literal.order.filter((ref) => run.order.includes(ref));
  const actual = run.order.filter((ref) => literal.order.includes(ref));
  return expected.find((ref, index) => ref !== actual[index]);
};

const wrong = (reason: string): Verdict => ({ kind: 'wrong', reason });

export interface Trial {
  readonly form: Form;
  readonly timing: Timing;
  readonly futures: ReadonlyMap<Case, Future>;
  readonly run: Recording;
}

const judgeFailure = (one: Case, future: Future, { timing, run }: Trial): Verdict => {
  const reason = errorsOf(one, run).join(' | ');
  if (isDependentApplied(one, run)) return wrong(`its dependent was applied after: ${reason}`);
  const changed = difference(run.before[one.id] ?? [], run.after[one.id] ?? []);
  if (changed !== undefined) return wrong(`it failed, but changed files: ${changed}`);
  const command = effectsOf(one, run).find((effect) => effect.includes('] runs '));
  if (command !== undefined) return wrong(`it failed, but ${command}`);
  if (/futurestore::(lookup|placeholder)|Sensitive\(/.test(reason)) return { kind: 'fails clearly', reason };
  if (timing === 'rejected' && reason.includes(future.key)) return { kind: 'works' };
  return wrong(`it failed without advice: ${reason}`);
};

export const judge = (one: Case, literal: Recording, trial: Trial): Verdict => {
  const { form, timing, run } = trial;
  const future = trial.futures.get(one);
  if (future !== undefined && isSecret(form)) {
    const leak = resourcesOf(one, run).find(({ reported }) => reported.includes(secretWord));
    if (leak !== undefined) return wrong(`the report has the secret: ${leak.reported}`);
  }
  const [error] = errorsOf(one, run);
  if (error !== undefined)
    return future ? judgeFailure(one, future, trial) : wrong(`it needs no future, but failed: ${error}`);
  if (future !== undefined && timing === 'rejected') return wrong('it did not fail without its value');
  const differs = difference(effectsOf(one, literal), effectsOf(one, run));
  return differs === undefined ? { kind: 'works' } : wrong(`it differs from the literal value: ${differs}`);
};
