/** Plans, scripts, tasks and node lists in a directory, such as the checkout of a control repository. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, dirname, extname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readWholeFile, UnusableFileError } from '../../../lib/text/index.ts';
import { TaskLibrary, taskPlacesOf } from '../../work/index.ts';
import { InvalidPlanError, OrchestrationError } from '../errors.ts';
import { readNodeFile } from './node-files.ts';
import type { OpenedPlan, PlanSource } from './plan-source.ts';
import { sourceCommit } from './source-commit.ts';

/** Where plans are looked for by name. */
const plansDirectory = 'orchestration';

/** The built-in plans. A user's plan with the same name takes precedence. */
const builtInDirectory = fileURLToPath(new URL('../../../../puppet/orchestration', import.meta.url));

const extensions = ['.yaml', '.yml'] as const;

const hasPlanExtension = (file: string): boolean => extensions.some((extension) => file.endsWith(extension));

const planNamesIn = (directory: string): readonly string[] =>
  existsSync(directory)
    ? readdirSync(directory)
        .filter((name) => hasPlanExtension(name))
        .map((name) => basename(name, extname(name)))
        .toSorted()
    : [];

const findPlanFile = (directory: string, plan: string): string | undefined =>
  extensions.map((extension) => join(directory, `${plan}${extension}`)).find((path) => existsSync(path));

export interface NamedPlan {
  readonly name: string;
  readonly file: string;
}

/** All plans that can be run by their names alone. */
export const namedPlans = (root: string): readonly NamedPlan[] => {
  const fileByName = new Map<string, string>();
  // The user's plans come last, so that they replace built-in ones.
  for (const directory of [builtInDirectory, resolve(root, plansDirectory)])
    for (const name of planNamesIn(directory)) fileByName.set(name, findPlanFile(directory, name) ?? '');
  return [...fileByName]
    .map(([name, file]) => ({ name, file }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
};

const unknownPlan = (text: string, root: string): Error => {
  const names = namedPlans(root).map(({ name }) => name);
  return new OrchestrationError(
    'invalid_request',
    `there is no plan ${text} in ${plansDirectory}/: give one of ${names.join(', ')}, or the path of a file, such as ./${text}.yaml`,
  );
};

/** `MODULE/FILE`, such as `nginx/conf/site.conf`. */
const moduleFilePattern = /^([a-z][a-z0-9_]*)\/(.+)$/s;

/** To cp, scp and rsync, `build/.` means the directory's contents. An upload would put `build` itself into an existing destination. */
export const uploadSourceProblem = (path: string): string | undefined =>
  /\/\.\/*$/.test(path)
    ? `the source ${path} means a directory's contents, which an upload cannot merge into the destination. To upload the directory itself, omit the final dot. To replace a directory such as /srv/site, name the source site (a link will do), and upload it to /srv/ with --replace, or replace: true in a plan`
    : undefined;

/**
 * Finds the file to upload, and returns its absolute path. `path` is relative to `directory`. If nothing is there, it is read as
 * `MODULE/FILE`, as in Bolt: a file in a Puppet module of the project at `root`.
 */
export const uploadSource = (
  path: string,
  directory: string,
  root: string,
  { modulepath }: PlanDirectoryOptions = {},
): string | undefined => {
  const directPath = resolve(directory, path);
  if (path !== '' && existsSync(directPath)) return directPath;
  const [, module, file] = moduleFilePattern.exec(path) ?? [];
  if (module === undefined || file === undefined) return undefined;
  const { modulepath: searchPath, project } = taskPlacesOf(modulepath, root);
  const moduleDirectories = searchPath.map((parent) => join(parent, module));
  // A Bolt project is itself a module.
  if (project?.name === module) moduleDirectories.unshift(project.directory);
  return moduleDirectories
    .flatMap((moduleDirectory) => [join(moduleDirectory, 'files', file), join(moduleDirectory, file)])
    .find((candidate) => existsSync(candidate));
};

interface PlanLocation {
  readonly name: string;
  /** Where the plan's sub-plans are looked for, before the built-in plans. */
  readonly directory: string;
  /** Set if the user named the plan by its path. */
  readonly explicitFile?: string;
}

const locatePlan = (nameOrPath: string, root: string): PlanLocation => {
  const isPath = nameOrPath.includes('/') || hasPlanExtension(nameOrPath);
  if (!isPath) return { name: nameOrPath, directory: dirname(resolve(root, plansDirectory, nameOrPath)) };
  const file = resolve(root, nameOrPath);
  if (!existsSync(file)) throw new OrchestrationError('invalid_request', `there is no file ${nameOrPath}`);
  if (statSync(file).isDirectory())
    throw new OrchestrationError('invalid_request', `${nameOrPath} is a directory: specify a plan file`);
  return { name: basename(file, extname(file)), directory: dirname(file), explicitFile: file };
};

const isBuiltIn = (file: string | undefined): boolean =>
  file !== undefined && dirname(file) === builtInDirectory;

/** Gives access to a plan, its Git commit, and the files that it refers to. On failure, `script` and `upload` return an error message. */
const openPlan = (nameOrPath: string, root: string, options: PlanDirectoryOptions): OpenedPlan => {
  const { name, directory, explicitFile } = locatePlan(nameOrPath, root);
  /** The file of the plan itself, or of a sub-plan. */
  const pathOf = (plan: string): string | undefined => {
    if (plan === name && explicitFile !== undefined) return explicitFile;
    return findPlanFile(directory, plan) ?? findPlanFile(builtInDirectory, plan);
  };
  if (pathOf(name) === undefined) throw unknownPlan(nameOrPath, root);
  return {
    name,
    read: (plan) => {
      const path = pathOf(plan);
      if (path === undefined) return undefined;
      const file = isBuiltIn(path) ? basename(path) : relative(root, path);
      try {
        return { file, content: readWholeFile(path) };
      } catch (error) {
        throw error instanceof UnusableFileError ? new InvalidPlanError([`${file} ${error.message}`]) : error;
      }
    },
    commit: (onProblem) => (isBuiltIn(pathOf(name)) ? undefined : sourceCommit(directory, onProblem)),
    script: (path, planFile) => {
      try {
        return readWholeFile(resolve(root, dirname(planFile), path));
      } catch (error) {
        if (error instanceof UnusableFileError) return `the script ${path} ${error.message}`;
        const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
        return `the script ${path} cannot be read (${code}): the path is relative to the plan`;
      }
    },
    upload: (path, planFile) => {
      const problem = uploadSourceProblem(path);
      if (problem !== undefined) return problem;
      const found = uploadSource(path, resolve(root, dirname(planFile)), root, options);
      if (found === undefined)
        return `there is no file ${path}: the path is relative to the plan, or MODULE/FILE`;
      // The uploaded copy is named after the path's last part. A plain `relative(root, found)` has none if `root` itself is uploaded.
      return { source: join(relative(root, dirname(found)), basename(found)) };
    },
  };
};

/** The plan files in a directory. Undefined if `path` is not a directory, or is also a plan's name, which takes precedence. */
const planFilesIn = (path: string, root: string): readonly string[] | undefined => {
  const directory = resolve(root, path);
  const isPlan = namedPlans(root).some(({ name }) => name === path);
  if (isPlan || statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) return undefined;
  return readdirSync(directory)
    .filter((name) => !name.startsWith('.') && hasPlanExtension(name))
    .toSorted()
    .map((name) => join(directory, name));
};

export interface PlanDirectoryOptions {
  /** Directories with Puppet modules, separated by colons. Default: those of the Bolt project, and `modules/` or else Puppet's own. */
  readonly modulepath?: string | undefined;
}

/** Finds plans by name in `root/orchestration/` and among the built-in ones. Relative paths start at `root`. */
export const planDirectory = (root: string, { modulepath }: PlanDirectoryOptions = {}): PlanSource => ({
  directory: resolve(root),
  open: (plan) => openPlan(plan, root, { modulepath }),
  plansIn: (path) => planFilesIn(path, root),
  tasks: () => {
    const places = taskPlacesOf(modulepath, root);
    return new TaskLibrary(places.modulepath, places.project);
  },
  nodeList: (path) => readNodeFile(path, root),
});
