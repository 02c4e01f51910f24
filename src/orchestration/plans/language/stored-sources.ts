/** Lets the compiler read a plan whose source is in the store. */
import type { PlanSources } from './plan-reader.ts';
import type { StoredPlan } from '../model/index.ts';
import { knownTaskOf } from '../records/index.ts';

/** What holds the plan, as the subject of a sentence. */
export type PlanHolder = 'a schedule' | 'a published plan';

export const noScripts = (holder: PlanHolder): string =>
  `${holder} cannot store scripts, because they can contain secrets: use a task from a module that the nodes have`;

/** `script` and `task` report a failure by returning its message as a string. */
export const storedSources = ({ files, tasks }: StoredPlan, holder: PlanHolder): PlanSources => ({
  read: (plan) => {
    const found = Object.hasOwn(files, plan) ? files[plan] : undefined;
    return found && { file: found.file, content: new TextEncoder().encode(found.text) };
  },
  script: () => noScripts(holder),
  task: (name) => {
    const found = Object.hasOwn(tasks, name) ? tasks[name] : undefined;
    if (found !== undefined) return knownTaskOf(name, found);
    const theHolder = holder === 'a schedule' ? 'the schedule' : 'the published plan';
    return `${theHolder} has no task ${name}`;
  },
});
