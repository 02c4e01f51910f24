/** The command delete with --pattern. It lists the keys, and leaves the deleting to `changeKeys`. */
import { FuturestoreError, type Future } from '../../protocol/index.ts';
import { isManagedKey } from '../../protocol/keys/index.ts';
import { wholeNumber, type ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { canAsk, confirm } from '../runs/confirm.ts';
import { changeKeys } from './change-keys.ts';
import { listPages, noMatchText, patternOf, permissionCheck, withCluster } from './cluster.ts';
import type { PermissionCheck } from './cluster.ts';
import { permanentOmission } from './entries.ts';
import type { Step } from './steps.ts';
import { Tally } from './tally.ts';

export interface PatternOptions extends ClientOptions {
  readonly dryRun?: true;
  readonly yes?: true;
  readonly unchangedSince?: string;
}

const stepFor = (future: Future, revisionMax: number, refusalOf: PermissionCheck): Step => {
  const { key, revision } = future;
  if (isManagedKey(key)) return { key, outcome: 'managed' };
  if (revision > revisionMax) return { key, outcome: 'changed' };
  const refusal = refusalOf({ kind: 'delete', key });
  if (refusal !== undefined)
    throw new FuturestoreError('PERMISSION_DENIED', `nothing was deleted: ${refusal}`);
  const omission = permanentOmission(future);
  const isUnrecoverable = omission === 'sealed' || omission === 'pending';
  return {
    key,
    outcome: 'delete',
    revision,
    deletes: true,
    ...(isUnrecoverable && { unrecoverable: omission }),
  };
};

const lossLines = (losses: Tally): readonly string[] =>
  (['sealed', 'pending'] as const)
    .filter((reason) => losses.count((one) => one === reason) > 0)
    .map((reason) => `No export can bring back what is ${reason}: ${losses.examplesOf(reason)}`);

const confirmDeletion = async (environment: CommandEnvironment, lines: readonly string[]): Promise<void> => {
  await confirm(environment, lines, false, 'Nothing was deleted.');
  if (!canAsk(environment))
    throw new UsageError('nothing was deleted, because there is no terminal to ask on: confirm with --yes');
};

export const deleteByPattern = async (
  environment: CommandEnvironment,
  patternTexts: readonly string[],
  options: PatternOptions,
): Promise<void> => {
  const patterns = patternTexts.map(patternOf);
  const { unchangedSince } = options;
  const revisionMax =
    unchangedSince === undefined ? Infinity : wholeNumber('--unchanged-since', unchangedSince, 0);
  await withCluster(environment, options, (cluster) => {
    let shownRevision: number | undefined;
    const losses = new Tally();
    async function* steps(): AsyncGenerator<readonly Step[], void, undefined> {
      const refusalOf = await permissionCheck(cluster);
      for await (const { futures, firstRevision } of listPages(cluster, patterns, { values: false })) {
        shownRevision = firstRevision && Math.min(firstRevision, revisionMax);
        const page = futures.map((future) => stepFor(future, revisionMax, refusalOf));
        for (const { key, unrecoverable } of page)
          if (unrecoverable !== undefined) losses.add(unrecoverable, key);
        yield page;
      }
    }
    return changeKeys(environment, {
      cluster,
      steps: steps(),
      isDryRun: options.dryRun === true,
      isJson: options.json === true,
      confirm: async (lines) =>
        options.yes === true ? undefined : confirmDeletion(environment, [...lines, ...lossLines(losses)]),
      dryRunNotes: () => ({
        fields: { revision: shownRevision },
        lines: [
          ...lossLines(losses),
          `To spare keys that change after this list, delete with --unchanged-since ${shownRevision}.`,
        ],
      }),
      emptyText: noMatchText(patterns),
    });
  });
};
