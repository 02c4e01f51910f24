/** What the relay has found damaged in its directory. The report is a file, so it outlasts restarts until an operator removes it. */
import { verifyText, withTextChecksum } from '../lib/checksums/index.ts';
import type { DamageFolder } from '../lib/leveldb/index.ts';
import { shellWord } from '../lib/values/index.ts';

/** As the relay's status shows it. */
export interface DamageReport {
  /** Accepted writes that will never be sent. Null if their number is unknown. */
  readonly lost_writes: number | null;
  readonly message: string;
}

interface StoredReport {
  readonly lostWrites: number | null;
  /** The latest damage, and when it was found. */
  readonly what: string;
}

const reportName = 'report';

const readStored = async (folder: DamageFolder): Promise<StoredReport | undefined> => {
  const record = await folder.read(reportName);
  if (record === undefined) return undefined;
  try {
    return JSON.parse(verifyText(reportName, record) ?? '') as StoredReport;
  } catch {
    return { lostWrites: null, what: 'its report of earlier damage cannot be read' };
  }
};

/** Adds the lost writes to those of a report that is still there. */
export const reportDamage = async (folder: DamageFolder, lostWrites: number | null): Promise<void> => {
  const { lostWrites: lostEarlier = 0 } = (await readStored(folder)) ?? {};
  const report: StoredReport = {
    lostWrites: lostWrites === null || lostEarlier === null ? null : lostEarlier + lostWrites,
    what: `${(await folder.findings()).join('; ')}; found at ${new Date().toISOString()}`,
  };
  await folder.write(reportName, withTextChecksum(reportName, JSON.stringify(report)));
};

const lossText = (lostWrites: number | null): string => {
  if (lostWrites === 0) return 'No queued write is lost. Check the disk';
  const count = lostWrites === 1 ? '1 accepted write is' : `${lostWrites} accepted writes are`;
  const loss = lostWrites === null ? 'Accepted writes may be' : count;
  return `${loss} lost. Publish this node's values again, as with a Puppet run, and check the disk`;
};

export const readDamageReport = async (
  directory: string,
  folder: DamageFolder,
): Promise<DamageReport | undefined> => {
  const report = await readStored(folder);
  if (report === undefined) return undefined;
  const { lostWrites, what } = report;
  return {
    lost_writes: lostWrites,
    message:
      `the relay's directory ${directory} was damaged (${what}). ${lossText(lostWrites)}. ` +
      `Then clear this report: rm -r ${shellWord(folder.path)}`,
  };
};
