/** The command host-files. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { defaultDirectory } from '../command/profile-places.ts';
import { dataFilesOf, findHost, restoredDataOf, settingsFilesOf, type HostFile } from './host-files.ts';
import { PackedLists } from './packed-lists.ts';
import { writeTar } from './tar.ts';

interface HostFilesOptions {
  readonly dir: string;
  readonly withData?: true;
  readonly withCrl?: true;
}

const hostFiles = async (
  { stdout, stderr, workingDirectory }: CommandEnvironment,
  name: string,
  options: HostFilesOptions,
): Promise<void> => {
  if (stdout.isTTY === true)
    throw new UsageError(
      "the archive has private keys, and is not printed to a terminal: add | ssh root@HOST 'tar -x -C /'",
    );
  const directory = resolve(workingDirectory, options.dir);
  const host = await findHost(directory, name);
  // All settings are read before anything is written, so that a host never gets half of them.
  const settings = settingsFilesOf(directory, host);
  const data = restoredDataOf(host);
  if (options.withData === true && data === undefined)
    throw new UsageError(
      `there is no data beside ${host.file}: --with-data is for the servers that snapshot restore creates`,
    );
  if (options.withData !== true && data !== undefined)
    stderr.write(`futurestore: ${data} is not included: add --with-data if the host lacks it\n`);
  const packedLists = new PackedLists(host, Date.now());
  // A restored server gets a new /etc/futurestore, so it has no list to keep.
  const omitted =
    (options.withCrl ?? options.withData) ? [] : settings.filter((file) => packedLists.has(file));
  for (const { path } of omitted)
    stderr.write(
      `futurestore: /${path} is not included again, because the host may have a newer list: add --with-crl if the host lacks it\n`,
    );

  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((done, fail) => {
      if (stdout.write(bytes, (error) => (error ? fail(error) : done())) !== false) done();
    });
  function* files(): Generator<HostFile> {
    yield* settings.filter((file) => !omitted.includes(file));
    if (options.withData === true && data !== undefined) yield* dataFilesOf(data);
  }
  await writeTar(files(), write);
  packedLists.record(settings);
};

export const addHostFilesCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('host-files')
    .description("print a server's or node's settings, certificates and keys as a tar archive")
    .argument('<name>', "a server's name, as in member list, or an agent's")
    .option('--dir <dir>', 'the cluster directory that init created', defaultDirectory)
    .option('--with-data', 'include the data of a restored server; never unpack it over existing data')
    .option(
      '--with-crl',
      'include a revocation list that an earlier archive had, even if the host has a newer one',
    )
    .addHelpText(
      'after',
      '\nInstall the program on the host first. Then unpack the archive as root: tar -x -C /',
    )
    .action((name: string, options: HostFilesOptions) => hostFiles(environment, name, options));
};
