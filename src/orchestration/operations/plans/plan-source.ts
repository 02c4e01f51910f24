/** Where operations get plans and the files that plans refer to. */
import type { PlanFile } from '../../plans/language/index.ts';
import { TaskLibrary } from '../../work/index.ts';
import { OrchestrationError } from '../errors.ts';

export interface OpenedPlan {
  readonly name: string;
  /** The plan itself or a sub-plan, by name. Undefined if there is none. */
  read(plan: string): PlanFile | undefined;
  /** The content of a script, or why it cannot be read. `planFile`: the `file` of the plan that names it. */
  script(path: string, planFile: string): Uint8Array | string;
  /** The commit that the plan's file comes from, if that is known. `onProblem` is called if there is a commit that cannot be read. */
  commit?(onProblem?: (problem: string) => void): string | undefined;
  /** The source of an upload, relative to the plan source's `directory`, or why there is none. Absent: it has no files. */
  upload?(path: string, planFile: string): { readonly source: string } | string;
}

export type TaskFinder = Pick<TaskLibrary, 'find' | 'withAliases'>;

export interface PlanSource {
  /** Where the sources of uploads are, and the directory `downloads`. Absent: its plans cannot transfer files. */
  readonly directory?: string;
  /** The parameters whose values were read from a file or a pipe. Tasks get them encrypted. */
  readonly fromFiles?: readonly string[];
  /** Those that were read together from one file or pipe. */
  readonly fromParamsFile?: readonly string[];
  /** Throws if there is no such plan. */
  open(plan: string): OpenedPlan;
  /** The plans in a directory, as `open` takes them. Undefined if `path` is not a directory. */
  plansIn?(path: string): readonly string[] | undefined;
  /** Can be slow, so it is called only when a task is needed. The nodes are asked about tasks that it does not find. */
  tasks(): TaskFinder;
  /** The selectors in the file that `@path` names. Throws if it cannot be read. */
  nodeList(path: string): readonly string[];
}

/** Plans as YAML strings, by name. This source reads no files. */
export const planTexts = (texts: Readonly<Record<string, string>>): PlanSource => {
  const byName = new Map(Object.entries(texts));
  const read: OpenedPlan['read'] = (plan) => {
    const text = byName.get(plan);
    return text === undefined ? undefined : { file: `${plan}.yaml`, content: new TextEncoder().encode(text) };
  };
  const noFiles = (path: string): string =>
    `${path} cannot be read, because the plan source has no files: use planDirectory()`;
  return {
    open: (name) => {
      if (byName.has(name)) return { name, read, script: noFiles };
      const known = [...byName.keys()].join(', ') || 'none';
      throw new OrchestrationError(
        'invalid_request',
        `there is no plan ${name} in the plan source, which has ${known}`,
      );
    },
    tasks: () => new TaskLibrary([]),
    nodeList: (path) => {
      throw new OrchestrationError('invalid_request', noFiles(path));
    },
  };
};
