/** Brings a history that an older console has written up to date. Older consoles can still use it afterwards. */
import { autoRerunPlanName } from '../../orchestration/plans/index.ts';
import type { HistoryDatabase } from './database.ts';
import type { OutputStore } from './output/store.ts';
import { withPublicCauses } from './records.ts';

/** Exists once the upgrade is complete. An interrupted upgrade is repeated. */
const upgradedKey = 'upgraded';

/** Older consoles have kept private output in the causes of failed runs. */
const removePrivateCauses = async (database: HistoryDatabase, id: string): Promise<void> => {
  const summary = await database.summary(id);
  if (summary?.cause?.includes(': ') !== true) return;
  await database.write({ entries: [withPublicCauses({ summary, details: await database.details(id) })] });
};

export const upgradeHistory = async (database: HistoryDatabase, output: OutputStore): Promise<void> => {
  if ((await database.reading((level) => level.get(upgradedKey))) !== undefined) return;
  for await (const { id, status } of output.statuses()) {
    if (status === 'private') await removePrivateCauses(database, id);
    const isKeptRerun = status === 'kept' && (await database.summary(id))?.plan === autoRerunPlanName;
    if (isKeptRerun) await output.markAsRerun(id);
  }
  await database.commit({ sync: true }, (batch) => void batch.put(upgradedKey, ''));
};
