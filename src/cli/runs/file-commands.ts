/** The commands `file upload` and `file download`. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import {
  attachTransfer,
  signedProgram,
  uploadSource,
  uploadSourceProblem,
} from '../../orchestration/operations/index.ts';
import type { AttachedWork, OperationContext, Targets } from '../../orchestration/operations/index.ts';
import {
  fileModeDescription,
  fileOwnerDescription,
  isFileMode,
  isFileOwner,
  type FileWork,
  type Work,
} from '../../orchestration/plans/model/index.ts';
import { clientCommand, collectRepeated, nodesHelp } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, UsageError } from '../command/exit-codes.ts';
import { limitsOf, runWork, signerOf, withNodeOptions } from './order-commands.ts';
import type { NodeOptions } from './order-commands.ts';

interface FileOptions extends NodeOptions {
  readonly nodes: readonly string[];
  readonly noop?: true;
  readonly key?: string;
  readonly parallel?: true;
  readonly replace?: true;
  readonly mode?: string;
  readonly owner?: string;
  readonly modulepath?: string;
}

const transfer = async (
  environment: CommandEnvironment,
  fileWork: FileWork,
  options: FileOptions,
): Promise<void> => {
  const { key, noop, parallel } = options;
  // Builds the orders' content once the targets are known. With --noop no files move, so no stream is attached.
  const workFor = async (context: OperationContext, { nodes }: Targets): Promise<Work | AttachedWork> => {
    const signed = async (work: FileWork): Promise<Work> =>
      key === undefined ? work : signedProgram(work, nodes, await signerOf(environment, { ...options, key }));
    const requested = { ...fileWork, ...(parallel && { parallel }) };
    if (noop === true) return signed(requested);
    // `end` is this machine's end of the transfer, which sends or receives the files.
    const { work, end } = await attachTransfer(context, requested, environment.workingDirectory);
    return { work: await signed(work), end };
  };
  await runWork(environment, options.nodes, options, {
    name: fileWork.action,
    workFor,
    limits: await limitsOf(options),
    noop: noop === true,
    // Show the nodes' output when the run has finished.
    output: 'end',
  });
};

const upload = (
  environment: CommandEnvironment,
  path: string,
  destination: string,
  options: FileOptions,
): Promise<void> => {
  const { workingDirectory } = environment;
  const { replace, mode, owner } = options;
  if (mode !== undefined && !isFileMode(mode)) throw badOption('--mode', mode, `not ${fileModeDescription}`);
  if (owner !== undefined && !isFileOwner(owner))
    throw badOption('--owner', owner, `not ${fileOwnerDescription}`);
  const problem = uploadSourceProblem(path);
  if (problem !== undefined) throw new UsageError(problem);
  const source = uploadSource(path, workingDirectory, workingDirectory, options);
  if (source === undefined)
    throw new UsageError(`there is no file ${path}: give a local path, or MODULE/FILE`);
  return transfer(
    environment,
    {
      kind: 'file',
      action: 'upload',
      source,
      destination,
      ...(replace && { replace }),
      ...(mode !== undefined && { mode }),
      ...(owner !== undefined && { owner }),
    },
    options,
  );
};

const download = (
  environment: CommandEnvironment,
  source: string,
  directory: string,
  options: FileOptions,
): Promise<void> => {
  if (directory === '')
    throw new UsageError('the directory must not be empty: use . for the working directory');
  const destination = resolve(environment.workingDirectory, directory);
  return transfer(environment, { kind: 'file', action: 'download', source, destination }, options);
};

const fileCommand = (group: Command, name: string): Command =>
  withNodeOptions(clientCommand(group, name, 'work'), /* canDetach */ false)
    .requiredOption('--nodes <node>', `${nodesHelp}; can be repeated`, collectRepeated)
    .option('--parallel', "run beside the node's other orders instead of waiting for them")
    .option('--key <file>', 'sign the order with your private key; relays identify NAME.key as NAME')
    .option('--noop', 'only report what would be transferred')
    .addHelpText(
      'after',
      "\nThis command must keep running until all nodes are done.\nThere is no --run-as: nodes read and write files as the relay's user.",
    );

export const addFileCommands = (program: Command, environment: CommandEnvironment): void => {
  const file = program.command('file').description('copy files to and from nodes');
  fileCommand(file, 'upload')
    .description('copy a local file or directory to nodes; exit codes as for plan run')
    .argument('<source>', 'a local path, or MODULE/FILE in the files of a Puppet module')
    .argument(
      '<destination>',
      'an absolute path on the nodes; if it is a directory, the source goes inside it',
    )
    .option('--replace', 'replace a directory that has other contents, deleting them')
    .option(
      '--mode <mode>',
      "the files' mode on the nodes, such as 0640 (default: the replaced file's, or else the source's)",
    )
    .option(
      '--owner <user[:group]>',
      "the owner on the nodes (default: the replaced file's, or else the relay's user)",
    )
    .option('--modulepath <dirs>', 'where to look for MODULE (default: as for task run)')
    .action((source: string, destination: string, options: FileOptions) =>
      upload(environment, source, destination, options),
    );
  fileCommand(file, 'download')
    .description('copy a file or directory from nodes; exit codes as for plan run')
    .argument('<source>', 'an absolute path on the nodes')
    .argument('<directory>', 'a local directory, which gets a directory for each node')
    .action((source: string, directory: string, options: FileOptions) =>
      download(environment, source, directory, options),
    );
};
