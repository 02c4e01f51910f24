/**
 * Moves a restored cluster's revisions and generations above all that clients may have seen before the restore.
 *
 * The snapshot cannot tell how far the old cluster had counted, and a fixed step would repeat numbers if a snapshot is restored twice. So
 * the new numbers start at a multiple of the time. Each server restores on its own and all must agree, so that is the time of the first log
 * entry. Until then, the futures are exactly those of the snapshot.
 */
import { FuturestoreError, type Change, type Operation } from '../../../protocol/index.ts';
import type { Tables } from '../records/tables.ts';
import type { LogEntry } from '../types.ts';
import { settleTimeDoubt } from './time-doubt.ts';
import { write } from './writes.ts';

/**
 * Time stays ahead of a cluster that averages fewer than 100,000 changes a second between two restores. A larger factor would give
 * revisions 16 digits, and some clients accept at most 15 in an event id.
 */
const numbersPerMs = 100;

/** The producer of what a restore writes. */
const restorePrincipal = 'system:restore';

/** Applies an operation of a restore as a revision of its own, without checking policies or quotas. A failed operation is ignored. */
export const writeRestored = (tables: Tables, operation: Operation, changes: Change[]): void => {
  const { counters, futures, access, renumbering } = tables;
  const { revision, timeMs: nowMs, generationFloor } = counters;
  const context = {
    nowMs,
    revision: revision + 1,
    principal: restorePrincipal,
    session: undefined,
    strictQuotas: access.strictQuotas,
    restoreFloor: renumbering.floor,
  };
  const changesBefore = changes.length;
  write(futures, generationFloor, [operation], context, revision, changes);
  if (changes.length > changesBefore) counters.revision += 1;
};

const restoredDifferently = (thisServer: string, leader: string): FuturestoreError =>
  new FuturestoreError(
    'DATA_FOREIGN',
    `This server's data was restored ${thisServer}, but the leader's ${leader}: ` +
      'restore the snapshot again on all servers, with this release',
  );

const withNewNumbers = 'with new revisions';
const withOldNumbers = "with the snapshot's revisions";

/**
 * Call it before the entry's time and commands are applied. A leader begins its entries with `renumber` until it has applied one, so the
 * first entry shows whether this server and the leader were restored alike. Throws DATA_FOREIGN if not, since their states would diverge.
 */
export const renumberIfDue = (tables: Tables, entry: LogEntry, changes: Change[]): void => {
  const { counters, renumbering, restoreWrites, access } = tables;
  const isRequested = entry.commands[0]?.kind === 'renumber';
  const { current } = renumbering;
  if (current === undefined && isRequested) throw restoredDifferently(withOldNumbers, withNewNumbers);
  if (current?.kind !== 'due') return;
  if (!isRequested) throw restoredDifferently(withNewNumbers, withOldNumbers);

  const floor = Math.max(counters.revision, numbersPerMs * Math.max(entry.timeMs, counters.timeMs));
  renumbering.set({ kind: 'done', floor });
  counters.revision = floor;
  const policies = tables.policies.current?.document;
  if (current.hasNewPolicies && policies !== undefined) {
    counters.revision += 1;
    access.replacePolicies(policies, counters.revision);
  }
  // Cluster time is still the snapshot's, so the writes have the effects that the restore has reported.
  const writes = [...restoreWrites.values()].sort((one, other) => one.number - other.number);
  for (const { operation } of writes) writeRestored(tables, operation, changes);
  restoreWrites.clear();
  settleTimeDoubt(tables, entry.timeMs);
};
