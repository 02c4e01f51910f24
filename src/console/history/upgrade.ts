/** Brings a history in an earlier format up to date. A console of the last release can still use it afterwards. */
import { ifAllowed, type StoreReader } from '../../orchestration/operations/index.ts';
import { autoRerunPlanName, boltPlanName, hasPrivateOutput } from '../../orchestration/plans/model/index.ts';
import { readRunFacts } from '../../orchestration/plans/engine/index.ts';
import { planRunKey } from '../../protocol/keys/index.ts';
import type { HistoryDatabase } from './database.ts';
import type { OutputStore } from './output/store.ts';
import { isEntryOfRun, withPublicCauses, type EntrySummary } from './records.ts';

/** Exists once the upgrade is complete. An interrupted upgrade is repeated. */
const upgradedKey = 'upgraded-2';
const timeoutMs = 10_000;

/** Only these ad hoc commands can have private output. A plan file has no way to ask for it. */
const possiblyPrivatePlans = ['command', 'script', 'task', boltPlanName];

type Client = Pick<StoreReader, 'get'>;

/** An entry does not say whether its run was private. The status of its output can, and so can the run while the servers have it. */
const mayBePrivate = async (client: Client, output: OutputStore, summary: EntrySummary): Promise<boolean> => {
  const status = await output.status(summary.id);
  if (status === 'private') return true;
  if (status === 'kept' || status === 'evicted') return false;
  const future = await ifAllowed(client.get(planRunKey(summary.plan, summary.run ?? ''), { timeoutMs }));
  if (future === undefined || !isEntryOfRun(summary, future)) return true;
  const plan = readRunFacts(new Map([[future.key, future]]))?.run.plan;
  return plan === undefined || hasPrivateOutput(plan);
};

/** An earlier format has private output in the causes of failed runs. */
const removePrivateCauses = async (
  client: Client,
  database: HistoryDatabase,
  output: OutputStore,
): Promise<void> => {
  for await (const batch of database.find(possiblyPrivatePlans.map((plan) => `p/${plan}` as const)))
    for (const { summary } of batch) {
      const hasCauses = summary.cause !== undefined || (summary.failedCount ?? 0) > 0;
      if (!hasCauses || !(await mayBePrivate(client, output, summary))) continue;
      const details = await database.details(summary.id);
      await database.write({ entries: [withPublicCauses({ summary, details })] });
    }
};

export const upgradeHistory = async (
  client: Client,
  database: HistoryDatabase,
  output: OutputStore,
): Promise<void> => {
  if ((await database.files.reading((level) => level.get(upgradedKey))) !== undefined) return;
  await removePrivateCauses(client, database, output);
  for await (const batch of database.find([`p/${autoRerunPlanName}`]))
    for (const { summary } of batch)
      if ((await output.status(summary.id)) === 'kept') await output.markAsRerun(summary.id);
  await database.files.commit({ sync: true }, (batch) => void batch.put(upgradedKey, ''));
};
