/** Finds the file of a plan, and those of its sub-plans beside it. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, extname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { knownTaskOf } from '../../orchestration/plans/index.ts';
import type { PlanSources, TaskDescription } from '../../orchestration/plans/index.ts';
import { sumOf } from '../../relay/index.ts';
import type { TaskLibrary } from '../../relay/index.ts';
import { UsageError } from '../exit-codes.ts';
import { ownTasks } from './asked-tasks.ts';
import { forNodes } from './script-files.ts';

/** Where plans are looked for by name. */
const plansDirectory = 'orchestration';

/** Those that come with this program. Of two plans with the same name, the user's own one counts. */
const ownPlans = fileURLToPath(new URL('../../../puppet/orchestration', import.meta.url));

const endings = ['.yaml', '.yml'] as const;

const plansIn = (directory: string): readonly string[] =>
  existsSync(directory)
    ? readdirSync(directory)
        .filter((name) => endings.some((ending) => name.endsWith(ending)))
        .map((name) => basename(name, extname(name)))
        .toSorted()
    : [];

const planIn = (directory: string, plan: string): string | undefined =>
  endings.map((ending) => join(directory, `${plan}${ending}`)).find((path) => existsSync(path));

export interface NamedPlan {
  readonly name: string;
  readonly file: string;
}

/** All plans that can be run by their names alone. */
export const namedPlans = (workingDirectory: string): readonly NamedPlan[] => {
  const places = [ownPlans, resolve(workingDirectory, plansDirectory)];
  const found = new Map(
    places.flatMap((directory) =>
      plansIn(directory).map((name) => [name, planIn(directory, name) ?? ''] as const),
    ),
  );
  return [...found].map(([name, file]) => ({ name, file })).toSorted((a, b) => (a.name < b.name ? -1 : 1));
};

const unknownPlan = (text: string, workingDirectory: string): UsageError => {
  const known = namedPlans(workingDirectory).map(({ name }) => name);
  return new UsageError(
    `there is no plan ${text} in ${plansDirectory}/: give one of ${known.join(', ')}, or the path of a file, such as ./${text}.yaml`,
  );
};

export interface FoundPlan {
  readonly name: string;
  readonly sources: PlanSources;
  /** The tasks that are not on this machine. */
  readonly missing: ReadonlySet<string>;
  /** Those that the plan has asked for, by their sums. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The permission bits of the files of tasks, by their paths from the module on. */
  readonly modes: ReadonlyMap<string, number>;
}

/** `text`: a path, or the name of a plan in `orchestration/`. `ofNodes`: tasks that were asked for before, or why there is none. */
export const findPlan = (
  text: string,
  workingDirectory: string,
  ofNodes: ReadonlyMap<string, TaskDescription | string> = new Map(),
): FoundPlan => {
  const isPath = text.includes('/') || endings.some((ending) => text.endsWith(ending));
  const file = resolve(workingDirectory, isPath ? text : join(plansDirectory, text));
  const directory = dirname(file);
  const name = isPath ? basename(file, extname(file)) : text;
  const pathOf = (plan: string): string | undefined =>
    plan === name && isPath ? file : (planIn(directory, plan) ?? planIn(ownPlans, plan));
  if (isPath && !existsSync(file)) throw new UsageError(`there is no file ${text}`);
  if (isPath && statSync(file).isDirectory())
    throw new UsageError(`${text} is a directory: give the file of a plan`);
  if (pathOf(name) === undefined) throw unknownPlan(text, workingDirectory);
  const files = new Map<string, Uint8Array>();
  const modes = new Map<string, number>();
  const missing = new Set<string>();
  let library: TaskLibrary | undefined;
  const script = (path: string, plan: string): { readonly name: string; readonly sum: string } | string => {
    let content: Uint8Array;
    try {
      content = forNodes(readFileSync(resolve(workingDirectory, dirname(plan), path)));
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
      return `the script ${path} cannot be read (${code}): its path is seen from the plan`;
    }
    const sum = sumOf(content);
    files.set(sum, content);
    return { name: basename(path), sum };
  };
  return {
    name,
    files,
    modes,
    missing,
    sources: {
      script,
      task: (wanted) => {
        library ??= ownTasks(undefined, workingDirectory);
        const asked = ofNodes.get(wanted);
        if (typeof asked === 'object') return knownTaskOf(wanted, library.withAliases(wanted, asked));
        const found = library.find(wanted);
        if (typeof found !== 'string') {
          for (const content of found.files.values()) files.set(sumOf(content), content);
          for (const [path, mode] of found.modes) modes.set(path, mode);
          return found;
        }
        if (asked !== undefined) return `${found}; ${asked}`;
        missing.add(wanted);
        return found;
      },
      read: (plan) => {
        const path = pathOf(plan);
        return path === undefined
          ? undefined
          : {
              file: dirname(path) === ownPlans ? basename(path) : relative(workingDirectory, path),
              content: readFileSync(path),
            };
      },
    },
  };
};
