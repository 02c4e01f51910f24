/** Extracts from each future of a subscription the data that the dashboard keeps. Undefined means that the future is ignored. */
import { withoutValue } from '../../../protocol/index.ts';
import type { Future } from '../../../client/index.ts';
import { readNodeRecord } from '../../../orchestration/plans/records/index.ts';
import { nodeRun, type RunOutcome } from '../../../orchestration/waits/index.ts';
import { parsePlanOrOrderKey } from '../../../protocol/keys/index.ts';
import { readWaitingRecord } from '../../../protocol/waiting/index.ts';
import type { NodeRecordFact, PuppetRunFact, WaitingRecordFact } from './facts.ts';

export const puppetRunOf = (future: Future): PuppetRunFact => {
  const { outcome, ...run } = nodeRun(future, /* waiting record */ undefined);
  return {
    future: withoutValue(future),
    run: { ...run, ...(outcome !== undefined && { outcome: trimOutcome(outcome) }) },
  };
};

/** Keeps only the fields that views use. An outcome can list hundreds of resources, for each of thousands of nodes. */
const trimOutcome = ({ restarts_due, catalog }: RunOutcome): RunOutcome => ({ restarts_due, catalog });

/** Undefined if this version cannot read the record. */
export const waitingRecordOf = ({
  key,
  revision,
  producer,
  value,
  changedAtMs,
}: Future): WaitingRecordFact | undefined => {
  const read = value === undefined ? undefined : readWaitingRecord(value);
  if (read?.ok !== true) return undefined;
  return { stored: { key, revision, principal: producer, record: read.record }, writtenAtMs: changedAtMs };
};

export const onlyRunFutures = (future: Future): Future | undefined =>
  parsePlanOrOrderKey(future.key) === undefined ? undefined : future;

export const nodeRecordOf = ({ value, changedAtMs, producer }: Future): NodeRecordFact | undefined => {
  const read = value === undefined ? undefined : readNodeRecord(value);
  return read?.ok === true ? { ...read.value, writtenAtMs: changedAtMs, producer } : undefined;
};
