/**
 * Converts what a resumed run inherits from the earlier run to its stored form, and back. `done` lists, by step, the targets that have
 * succeeded, `due` those that still need the work, and `recompare` those to compare again. `changed` lists the steps that have made
 * a change.
 *
 * The stored format has only `run` and `done`. The other fields are stored inside `done`, under names that start with a slash, which no
 * step's name does:
 *
 *     in memory:  { run, done: { web: ['web1'] }, changed: ['web'], due: { web: ['web2'] } }
 *     stored:     { run, done: { web: ['web1'], '/changed': ['web'], '/due/web': ['web2'] } }
 */
import type { Resumes } from '../model/index.ts';

const changedName = '/changed';
const duePrefix = '/due/';
const halfWayPrefix = '/half-done/';
const recomparePrefix = '/recompare/';

export const toStoredResumes = ({
  run,
  done,
  changed,
  due = {},
  recompare = {},
  halfWay = {},
}: Resumes): Resumes => {
  const storedDone: Record<string, readonly string[]> = { ...done };
  if (changed !== undefined) storedDone[changedName] = changed;
  for (const [step, nodes] of Object.entries(due)) storedDone[duePrefix + step] = nodes;
  for (const [step, nodes] of Object.entries(recompare)) storedDone[recomparePrefix + step] = nodes;
  for (const [step, nodes] of Object.entries(halfWay)) storedDone[halfWayPrefix + step] = nodes;
  return { run, done: storedDone };
};

export const fromStoredResumes = ({ run, done }: Resumes): Resumes => {
  const entries = Object.entries(done);
  const changed = done[changedName];
  const entriesUnder = (prefix: string): readonly (readonly [string, readonly string[]])[] =>
    entries
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, nodes]) => [name.slice(prefix.length), nodes]);
  const due = entriesUnder(duePrefix);
  const recompare = entriesUnder(recomparePrefix);
  const halfWay = entriesUnder(halfWayPrefix);
  return {
    run,
    done: Object.fromEntries(entries.filter(([name]) => !name.startsWith('/'))),
    ...(changed !== undefined && { changed }),
    ...(due.length > 0 && { due: Object.fromEntries(due) }),
    ...(halfWay.length > 0 && { halfWay: Object.fromEntries(halfWay) }),
    ...(recompare.length > 0 && { recompare: Object.fromEntries(recompare) }),
  };
};
