/** The command import. It compares each entry of the file with the store, and leaves the writing to `changeKeys`. */
import { createReadStream } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { EncodingError } from '../../lib/text/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError, hasErrorCode, limits, sealedContentType } from '../../protocol/index.ts';
import type { Future } from '../../protocol/index.ts';
import { isManagedKey } from '../../protocol/keys/index.ts';
import { clientCommand, type ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { standardInput } from '../command/standard-input.ts';
import { canAsk, confirm } from '../runs/confirm.ts';
import { changeKeys } from './change-keys.ts';
import { clusterTime, permissionCheck, readKey, withCluster } from './cluster.ts';
import type { Cluster, PermissionCheck } from './cluster.ts';
import { expiryOf, settlementOf, type Entry, type Omission, type Settlement } from './entries.ts';
import { BadLine } from './object-splitter.ts';
import { readEntries, type LocatedEntry } from './read-entries.ts';
import type { Step } from './steps.ts';
import { isAction } from './tally.ts';

interface ImportOptions extends ClientOptions {
  readonly overwrite?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

interface Comparison {
  readonly cluster: Cluster;
  /** The file, as messages call it. */
  readonly name: string;
  readonly overwrites: boolean;
  /** Cluster time. */
  readonly nowMs: number;
  readonly refusalOf: PermissionCheck;
}

/** Each round of reads costs all servers a heartbeat. A principal with ten requests per second still finishes one within the default timeout. */
const concurrentComparisonsMax = 256;

/** The file may have been edited, so its own `omitted` is not enough. */
const omissionOf = (entry: Entry, nowMs: number): Omission | undefined => {
  if (isManagedKey(entry.key)) return 'managed';
  if (entry.contentType === sealedContentType) return 'sealed';
  return entry.omitted ?? ((expiryOf(entry) ?? Infinity) <= nowMs ? 'expired' : undefined);
};

const hasSameContent = (current: Future, wanted: Settlement): boolean =>
  wanted.kind === 'reject'
    ? current.rejection?.code === wanted.rejection.code &&
      current.rejection.message === wanted.rejection.message
    : current.value !== undefined &&
      current.contentType === wanted.contentType &&
      current.sensitive === wanted.sensitive &&
      Buffer.compare(current.value, wanted.value) === 0;

/** An earlier import has set the expiry late by the time that its write took, which is at most its timeout. */
const hasSameExpiry = ({ expiresAtMs }: Future, wantedMs: number | undefined, timeoutMs: number): boolean =>
  expiresAtMs === undefined || wantedMs === undefined
    ? expiresAtMs === wantedMs
    : expiresAtMs >= wantedMs && expiresAtMs <= wantedMs + timeoutMs;

const losesProtection = (current: Future, wanted: Settlement): boolean => {
  const isSealed = current.contentType === sealedContentType;
  if (wanted.kind === 'reject') return current.state === 'resolved' && (isSealed || current.sensitive);
  return isSealed || (current.sensitive && !wanted.sensitive);
};

const stepFor = (entry: Entry, current: Future | undefined, { cluster, overwrites }: Comparison): Step => {
  const { key } = entry;
  if (current === undefined) return { key, outcome: 'create', entry };
  const { revision } = current;
  const wanted = settlementOf(entry);
  if (losesProtection(current, wanted)) return { key, outcome: 'protected' };
  if (current.state === 'expired') return { key, outcome: 'create', revision, entry };
  const isSame = hasSameContent(current, wanted);
  if (isSame && hasSameExpiry(current, expiryOf(entry), cluster.timeoutMs))
    return { key, outcome: 'unchanged' };
  if (!overwrites) return { key, outcome: 'differs' };
  // Writing the same value without a TTL would keep the old one.
  const dropsTtl = isSame && wanted.kind === 'resolve' && entry.expiresAt === undefined;
  return { key, outcome: 'overwrite', revision, entry, ...(dropsTtl && { deletes: true }) };
};

const compare = async ({ entry, line }: LocatedEntry, comparison: Comparison): Promise<Step> => {
  const { cluster, name, nowMs, refusalOf } = comparison;
  const { key } = entry;
  const omission = omissionOf(entry, nowMs);
  if (omission !== undefined) return { key, outcome: omission };
  if ((expiryOf(entry) ?? nowMs) - nowMs > limits.durationMsMax)
    throw new BadLine(
      line,
      'expiresAt is more than ten years away: remove it, so that the value never expires',
    );
  const deny = (reason: string): never => {
    throw new FuturestoreError('PERMISSION_DENIED', `nothing was imported: ${name}, line ${line}: ${reason}`);
  };
  const current = await readKey(cluster, key).catch((error: unknown) => {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) deny(error.message);
    throw error;
  });
  const step = stepFor(entry, current, comparison);
  if (!isAction(step.outcome)) return step;
  const refusal =
    refusalOf({ kind: entry.rejection === undefined ? 'resolve' : 'reject', key }) ??
    (step.deletes && refusalOf({ kind: 'delete', key }));
  return refusal === undefined ? step : deny(refusal);
};

async function* bytesOfFile(path: string): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    yield* createReadStream(path) as AsyncIterable<Uint8Array>;
  } catch (error) {
    throw new UsageError(`cannot read ${path} (${errorMessage(error)}): name a file from futurestore export`);
  }
}

async function* stepsOf(
  bytes: AsyncIterable<Uint8Array>,
  given: Pick<Comparison, 'cluster' | 'name' | 'overwrites'>,
): AsyncGenerator<readonly Step[], void, undefined> {
  const { cluster, name } = given;
  let comparison: Comparison | undefined;
  try {
    for await (const group of readEntries(bytes, concurrentComparisonsMax)) {
      // Only now, so that a wrong file is reported without waiting for a server.
      const known = (comparison ??= {
        ...given,
        nowMs: await clusterTime(cluster),
        refusalOf: await permissionCheck(cluster),
      });
      yield await Promise.all(group.map((located) => compare(located, known)));
    }
  } catch (error) {
    if (error instanceof BadLine)
      throw new UsageError(`nothing was imported: ${name}, line ${error.line}: ${error.message}`);
    if (!(error instanceof EncodingError)) throw error;
    const advice = error.isBinary ? ' (read a snapshot with futurestore export --snapshot)' : '';
    throw new UsageError(`nothing was imported: ${name} ${error.message}${advice}`);
  }
}

const importKeys = (environment: CommandEnvironment, file: string, options: ImportOptions): Promise<void> =>
  withCluster(environment, options, (cluster) => {
    const isPiped = file === '-';
    const bytes = isPiped
      ? standardInput(environment)
      : bytesOfFile(resolve(environment.workingDirectory, file));
    const name = isPiped ? 'standard input' : file;
    const asks = options.yes !== true && !isPiped && canAsk(environment);
    return changeKeys(environment, {
      cluster,
      steps: stepsOf(bytes, { cluster, name, overwrites: options.overwrite === true }),
      isDryRun: options.dryRun === true,
      isJson: options.json === true,
      confirm: async (lines) =>
        asks ? confirm(environment, lines, false, 'Nothing was imported.') : undefined,
      emptyText: 'the file has no keys',
    });
  });

export const addImportCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'import', 'each')
    .description('write the keys of an export that the store lacks')
    .argument('<file>', 'a file from futurestore export, or - for standard input')
    .option('--overwrite', 'also replace keys that are different in the store')
    .option('--dry-run', 'print what would happen to each key, and change nothing')
    .option('--yes', 'do not ask for confirmation on a terminal')
    .addHelpText(
      'after',
      '\nChecks the whole file before it writes, and can be repeated after an interruption.\nThe exit code is 7 if keys remain different from the file.',
    )
    .action((file: string, options: ImportOptions) => importKeys(environment, file, options));
};
