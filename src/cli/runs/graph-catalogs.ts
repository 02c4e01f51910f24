/** Finds the values that a plan's catalogs await and publish, by reading catalog files or by compiling with the local Puppet. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { readTextFile, UnusableFileError } from '../../lib/text/index.ts';
import { addCatalog } from '../../orchestration/operations/index.ts';
import type { KnownCatalogs } from '../../orchestration/operations/index.ts';
import {
  isLoop,
  sharedNameOf,
  type CatalogValues,
  type Plan,
  type Step,
} from '../../orchestration/plans/model/index.ts';
import { readCatalog } from '../../orchestration/plans/records/index.ts';
import { manifestOf, puppetErrorsIn } from '../../orchestration/work/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { catalogIn } from './catalog-text.ts';

export interface CatalogOptions {
  /** A directory with STEP/NODE.json, or NODE.json for all steps in which a node runs Puppet. */
  readonly catalogs?: string;
  /** Where the classes are, for the Puppet on this machine. */
  readonly modulepath?: string;
  /** Read by the caller only. If false, the nodes' Puppet server is not asked for catalogs. */
  readonly compile?: boolean;
}

const catalogBytesMax = 256 * 1024 * 1024;
const compileMsMax = 120_000;

const readValues = async (text: string, from: string): Promise<CatalogValues> => {
  const read = readCatalog(text);
  if (!read.ok) throw new UsageError(`${from}: ${read.problem}`);
  return read.values;
};

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR');

const fromFiles = async (
  directory: string,
  { name, work }: Step,
  node: string,
): Promise<CatalogValues | undefined> => {
  const files = [...new Set([name, sharedNameOf(name)])].map((step) => join(directory, step, `${node}.json`));
  // The node's general catalog applies only to steps that run Puppet.
  if (work.kind === 'apply' || work.kind === 'agent') files.push(join(directory, `${node}.json`));
  for (const file of files) {
    try {
      return await readValues(catalogIn(readTextFile(file, { isLenient: true })), file);
    } catch (error) {
      if (error instanceof UnusableFileError) throw new UsageError(`${file} ${error.message}`);
      if (!isMissing(error)) throw error;
    }
  }
  return undefined;
};

/** A manifest that applies the step's classes in order. Undefined if the step does anything else. */
const manifestOfStep = ({ work }: Step): string | undefined => {
  if (work.kind !== 'apply') return undefined;
  const classes = work.sections.flatMap((section) => (section.kind === 'class' ? [section] : []));
  if (classes.length < work.sections.length) return undefined;
  const order = classes.map(({ name }) => `Class['${name}']`).join(' -> ');
  return `${classes.map(manifestOf).join('')}${classes.length > 1 ? `${order}\n` : ''}`;
};

const execFileAsync = promisify(execFile);

const compile = async (
  manifest: string,
  node: string,
  { modulepath, directory }: { readonly modulepath: string; readonly directory: string },
): Promise<CatalogValues> => {
  const file = join(directory, 'site.pp');
  await writeFile(file, manifest);
  const flags = ['--certname', node, '--modulepath', modulepath, '--manifest', file];
  try {
    const { stdout } = await execFileAsync(
      'puppet',
      ['catalog', 'compile', node, ...flags, '--render-as', 'rich_data_json', '--color', 'false'],
      { maxBuffer: catalogBytesMax, timeout: compileMsMax },
    );
    return await readValues(catalogIn(stdout), `the catalog of ${node}`);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    if (isMissing(error)) throw new UsageError('puppet is not installed on this machine: omit --modulepath');
    const output = error instanceof Error && 'stderr' in error ? String(error.stderr) : '';
    const reason = puppetErrorsIn(output).find((one) => !/Facter|puppet help/.test(one));
    throw new UsageError(`the catalog of ${node} does not compile: ${reason ?? 'puppet gave no reason'}`);
  }
};

interface Compilation {
  readonly step: string;
  readonly node: string;
  readonly manifest: string;
}

const compileAll = async (
  compilations: readonly Compilation[],
  modulepath: string,
  add: (compilation: Compilation, values: CatalogValues) => void,
): Promise<void> => {
  const directory = await mkdtemp(join(tmpdir(), 'futurestore-plan-'));
  const queue = [...compilations];
  const worker = async (): Promise<void> => {
    const workerDirectory = await mkdtemp(join(directory, 'puppet-'));
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const values = await compile(next.manifest, next.node, { modulepath, directory: workerDirectory });
      add(next, values);
    }
  };
  try {
    await Promise.all(Array.from({ length: availableParallelism() }, worker));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};

/** Without a cluster, a target can be an unexpanded selector such as `web*`, for which no catalog can be compiled. */
const isSelector = (target: string): boolean => /[*=]/.test(target);

export const valuesOfCatalogs = async (
  { workingDirectory, stderr }: CommandEnvironment,
  plan: Plan,
  { catalogs, modulepath }: CatalogOptions,
): Promise<KnownCatalogs> => {
  const directory = catalogs === undefined ? undefined : resolve(workingDirectory, catalogs);
  // With the trailing slash, only a directory passes.
  if (directory !== undefined && !existsSync(`${directory}/`))
    throw new UsageError(`the catalog directory ${catalogs} does not exist`);
  const knownCatalogs: KnownCatalogs = new Map();
  const add = ({ step, node }: Pick<Compilation, 'step' | 'node'>, values: CatalogValues): void =>
    addCatalog(knownCatalogs, step, node, values);
  const compilations: Compilation[] = [];
  for (const step of plan.steps.filter((one) => !isLoop(one))) {
    const manifest = modulepath === undefined ? undefined : manifestOfStep(step);
    for (const node of step.targets) {
      const valuesFromFile = directory === undefined ? undefined : await fromFiles(directory, step, node);
      if (valuesFromFile !== undefined) add({ step: step.name, node }, valuesFromFile);
      else if (manifest !== undefined && !isSelector(node))
        compilations.push({ step: step.name, node, manifest });
    }
  }
  if (modulepath !== undefined && compilations.length > 0) {
    stderr.write(
      `Compiling ${compilations.length} ${compilations.length === 1 ? 'catalog' : 'catalogs'} with Puppet.\n`,
    );
    await compileAll(compilations, modulepath, add);
  }
  return knownCatalogs;
};
