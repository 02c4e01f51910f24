/** The command export. It writes a JSON array, whose closing bracket follows only when everything was read. */
import { resolve } from 'node:path';
import { Option, type Command } from 'commander';
import { setV8Flags } from '../../lib/garbage/index.ts';
import { printableJson } from '../../lib/text/index.ts';
import { FuturestoreError, type Future } from '../../protocol/index.ts';
import { matches, type Pattern } from '../../protocol/scopes/index.ts';
import { clientCommand, patternHelp, warningPrinter, writeJson } from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { percent, withProgress } from '../command/progress.ts';
import { listValues, noMatchText, patternOf, withCluster } from './cluster.ts';
import { entryOf, permanentOmission } from './entries.ts';
import { standardOutput, writeWholeFile, type Write } from './long-output.ts';
import { keysText, Tally } from './tally.ts';

interface ExportOptions extends ClientOptions {
  readonly output?: string;
  readonly snapshot?: string;
  readonly key?: string;
  readonly includeSensitive?: true;
  readonly skipSensitive?: true;
}

type Pages = AsyncIterable<{ readonly futures: readonly Future[]; readonly shareRead?: number }>;

class IncompleteExportError extends FuturestoreError {
  readonly hasAdvice = true;

  constructor(code: 'PERMISSION_DENIED' | 'INVALID_ARGUMENT', output: string, reason: string) {
    super(
      code,
      `${output === '-' ? 'the export is incomplete' : `${output} was not written`}, because ${reason}`,
    );
  }
}

/** The error if the export lacks values that an import could bring back, unless the user has asked for that. */
const incompleteness = (
  tally: Tally,
  { skipSensitive, output = '-' }: ExportOptions,
): IncompleteExportError | undefined => {
  if (tally.count((outcome) => outcome === 'denied') > 0) {
    const reason = `this profile may not get ${tally.examplesOf('denied')}: allow that, or narrow the patterns`;
    return new IncompleteExportError('PERMISSION_DENIED', output, reason);
  }
  if (skipSensitive === true || tally.count((outcome) => outcome === 'sensitive') === 0) return undefined;
  const reason =
    `the patterns match sensitive values (${tally.examplesOf('sensitive')}): ` +
    'add --include-sensitive to export them unencrypted, or --skip-sensitive to omit them';
  return new IncompleteExportError('INVALID_ARGUMENT', output, reason);
};

const writeEntries = (
  environment: CommandEnvironment,
  pages: Pages,
  options: ExportOptions,
  tally: Tally,
  write: Write,
): Promise<void> =>
  withProgress(environment, async (progress) => {
    const { includeSensitive, output = '-' } = options;
    const showsEntries = output === '-' && environment.stdout.isTTY === true;
    let separator = '[\n';
    for await (const { futures, shareRead } of pages) {
      let text = '';
      for (const future of futures) {
        const entry = entryOf(future, includeSensitive === true);
        tally.add(entry.omitted ?? 'exported', entry.key);
        text += separator + printableJson(entry);
        separator = ',\n';
      }
      if (text !== '') await write(text);
      const ofSnapshot = shareRead === undefined ? '' : `, ${percent(shareRead)} of the snapshot`;
      if (!showsEntries) progress.show(() => `${keysText(tally.count())} read${ofSnapshot}`);
    }
    const incomplete = incompleteness(tally, options);
    if (incomplete !== undefined) {
      await write('\n');
      throw incomplete;
    }
    await write(tally.count() === 0 ? '[]\n' : '\n]\n');
  });

const withPages = async (
  environment: CommandEnvironment,
  patterns: readonly Pattern[],
  options: ExportOptions,
  use: (pages: Pages) => Promise<void>,
): Promise<void> => {
  if (options.snapshot !== undefined) {
    setV8Flags('smallHeap');
    // Loaded on demand, because the store's code is large.
    const { snapshotFutures } = await import('../../store/index.ts');
    const { secretKeysOf } = await import('../cluster/snapshot-keys.ts');
    const file = resolve(environment.workingDirectory, options.snapshot);
    const isWanted = (key: string): boolean => patterns.some((pattern) => matches(pattern, key));
    return use(snapshotFutures(file, await secretKeysOf(environment, options), isWanted));
  }
  const wantsSensitive = (future: Future): boolean =>
    options.includeSensitive === true && permanentOmission(future) === undefined;
  return withCluster(environment, options, (cluster) => {
    async function* pages(): Pages {
      for await (const futures of listValues(cluster, patterns, wantsSensitive)) yield { futures };
    }
    return use(pages());
  });
};

const checkOptions = (
  { workingDirectory }: CommandEnvironment,
  { key, snapshot, output }: ExportOptions,
): void => {
  if (key !== undefined && snapshot === undefined)
    throw new UsageError('--key names the secret key file of a snapshot: add --snapshot, or omit --key');
  const isOutput = (input: string | undefined): boolean =>
    input !== undefined &&
    output !== undefined &&
    resolve(workingDirectory, input) === resolve(workingDirectory, output);
  if (isOutput(snapshot) || isOutput(key))
    throw new UsageError('--output would replace the snapshot or its key: choose another name');
};

const exportKeys = async (
  environment: CommandEnvironment,
  patternTexts: readonly string[],
  options: ExportOptions,
): Promise<void> => {
  const patterns = patternTexts.map(patternOf);
  checkOptions(environment, options);
  const { output = '-' } = options;
  const file = output === '-' ? undefined : resolve(environment.workingDirectory, output);
  const tally = new Tally();
  const isJson = file !== undefined && options.json === true;
  const writeSummary = (): Promise<void> => writeJson(environment, { file, ...tally.asJson() });
  await withPages(environment, patterns, options, (pages) => {
    const fill = (write: Write): Promise<void> => writeEntries(environment, pages, options, tally, write);
    return file === undefined ? fill(standardOutput(environment)) : writeWholeFile(environment, file, fill);
  }).catch(async (error: unknown) => {
    if (error instanceof IncompleteExportError && isJson) await writeSummary();
    throw error;
  });
  if (tally.count() === 0) warningPrinter(environment)(noMatchText(patterns));
  if (isJson) await writeSummary();
  else for (const line of tally.lines('done')) environment.stderr.write(`${line}\n`);
};

export const addExportCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'export', 'each')
    .description('print the keys that match patterns as JSON, from the cluster or a snapshot')
    .argument('<pattern...>', patternHelp)
    .option(
      '--output <file>',
      'write a file that only you can read; it is replaced only if the export succeeds',
    )
    .option('--include-sensitive', 'include sensitive values, unencrypted')
    .addOption(
      new Option('--skip-sensitive', 'export only the names of sensitive keys').conflicts('includeSensitive'),
    )
    .option('--snapshot <file>', 'read this snapshot instead of the cluster')
    .option('--key <file>', 'the secret key of an encrypted snapshot')
    .action((patterns: string[], options: ExportOptions) => exportKeys(environment, patterns, options));
};
