/**
 * Makes the data directory of a new cluster's server from a snapshot file.
 *
 * The file's records are first staged: copied to the disk, but not in use yet. They are also loaded into a `Store`, which adapts them to
 * the new cluster. Then they are activated, and the store's changes are written on top. The epoch grows with each restore.
 */
import {
  FuturestoreError,
  PackedCursor,
  type Future,
  type Operation,
  type PackedRecords,
} from '../../../protocol/index.ts';
import { parsePattern } from '../../../protocol/scopes/index.ts';
import { initialConfiguration, type SnapshotPoint } from '../../raft/index.ts';
import { makeDataDirectory, SnapshotFileReader } from '../../disk/index.ts';
import type { SnapshotFileInfo, SnapshotFileSummary, Storage, StorageIdentity } from '../../disk/index.ts';
import { restoreWriteRecords, Store, withCorrectedTimes } from '../../state/index.ts';
import type { Access, StateWrite, TimeCorrection } from '../../state/index.ts';

/** The futures of a snapshot, before the first server has them. */
export interface RestoredFutures {
  /** Cluster time as of the snapshot. */
  readonly timeMs: number;
  readonly get: (key: string) => Future | undefined;
  /** Lists the matching futures with their values, including sensitive ones. */
  readonly list: (pattern: string) => readonly Future[];
  /** Applies an operation. Does nothing if the key's state does not allow it. */
  readonly write: (operation: Operation) => void;
}

export interface RestoreOptions {
  /** Whether the snapshot's policies and revocations are kept. Otherwise the policy file applies. Default: true. */
  readonly keepAccess?: boolean;
  /**
   * Called if the snapshot has policies that stay in force. May return other policies to replace them, as canonical JSON. An
   * exception ends the restore.
   */
  readonly changePolicies?: (kept: Access, snapshot: SnapshotFileInfo) => Uint8Array | undefined;
  /** May change futures. It must do the same for each server. */
  readonly changeFutures?: (futures: RestoredFutures, snapshot: SnapshotFileInfo) => void;
  /** A snapshot file. */
  readonly file: string;
  /** The keys for an encrypted file. Absent: the file must be unencrypted. */
  readonly secretKeys?: readonly string[];
  /** Must not exist yet, or be empty. */
  readonly directory: string;
  /** The new server's identity. The cluster id must be new. */
  readonly identity: StorageIdentity;
  /** The ids of all servers of the new cluster. This server is one of them. */
  readonly members: readonly number[];
  /** Called with the share of the file that has been read, from 0 to 1. */
  readonly onRead?: (share: number) => void;
}

export interface Restored {
  /** What the file says about itself and the old cluster. */
  readonly snapshot: SnapshotFileSummary;
  /** The new cluster's epoch. */
  readonly epoch: number;
  readonly keys: number;
  readonly sessions: number;
  /** The revision of the effective policies, or 0 if the policy file applies. Replaced policies get a new one when the cluster starts. */
  readonly policiesRevision: number;
}

/** About the most that goes into one write, since the storage engine keeps a whole write in memory. */
const writeBytesMax = 1024 * 1024;

const checkOptions = (
  { file, identity, members }: Omit<RestoreOptions, 'directory'>,
  { clusterId }: { readonly clusterId: string },
): void => {
  const refuse = (what: string): never => {
    throw new FuturestoreError('CONFIGURATION_INVALID', what);
  };
  if (clusterId === identity.clusterId) {
    refuse(
      `The snapshot ${file} was taken from cluster ${clusterId}, which cannot be restored under the same id: ` +
        'servers and agents of the old cluster would mistake the new one for it. Restore it with a new cluster id.',
    );
  }
  if (!members.includes(identity.member))
    refuse(
      `Member ${identity.member} is not among the members ${members.join(', ')} of the restored cluster.`,
    );
};

/** The file is undamaged, but its content is not a valid state: that was so before it was saved. */
const invalidState = (file: string, why: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The snapshot file ${file} has no state that this version understands: ${why} Use another snapshot.`,
    cause === undefined ? undefined : { cause },
  );

/** Appends the records that it has changed to `corrections`. */
const loadCorrected = (
  store: Store,
  records: PackedRecords,
  correction: TimeCorrection,
  corrections: StateWrite[],
): void => {
  for (const cursor = new PackedCursor(records); cursor.next();) {
    const key = cursor.key();
    const stored = Buffer.from(cursor.bytes.subarray(cursor.from, cursor.to));
    const value = withCorrectedTimes(key, stored, correction);
    if (value !== undefined) corrections.push({ key, value });
    store.load([{ key, value: value ?? stored }]);
  }
};

/** Copies the file's records into the storage without activating them, and loads them into a store. Checks every byte. */
const stageRecords = async (
  storage: Storage,
  reader: SnapshotFileReader,
  file: string,
  point: SnapshotPoint,
  onRead: RestoreOptions['onRead'],
): Promise<{ readonly store: Store; readonly corrections: readonly StateWrite[] }> => {
  const store = new Store({ clusterId: reader.info.clusterId });
  const withStateErrors = (read: () => void): void => {
    try {
      read();
    } catch (error) {
      throw error instanceof FuturestoreError ? invalidState(file, `${error.message}.`, error) : error;
    }
  };
  const { timeAheadMs = 0, savedAtMs } = reader.info;
  const corrections: StateWrite[] = [];
  const load = (records: PackedRecords): void =>
    timeAheadMs <= 0
      ? store.load(records)
      : loadCorrected(store, records, { timeAheadMs, savedAtMs }, corrections);
  const staging = await storage.stageSnapshot(point);
  for (let part = await reader.next(); part !== undefined; part = await reader.next()) {
    await staging.add(part, (records) => withStateErrors(() => load(records)));
    onRead?.(reader.shareRead);
  }
  withStateErrors(() => store.finishLoad());
  return { store, corrections };
};

/** Appends the operations that change something to `written`. */
const restoredFuturesOf = (store: Store, written: Operation[]): RestoredFutures => ({
  timeMs: store.timeMs,
  get: (key) => store.get(key),
  list: (text) => {
    const parsed = parsePattern(text);
    if (!parsed.ok) throw new RangeError(`the pattern ${text} ${parsed.problem}`);
    const unlimited = { after: '', limit: Infinity, bytesMax: Infinity, visitMax: Infinity };
    const nowMs = store.timeMs;
    const { futures } = store.list({ ...unlimited, pattern: parsed.pattern, values: false, nowMs });
    // `list` never returns sensitive values, so each future is read again with `get`.
    return futures.map((listed) => store.fresh(store.get(listed.key) ?? listed, nowMs));
  },
  write: (operation) => {
    // The preconditions have held, and would not hold again with other revisions.
    if (store.writeRestored(operation)) written.push({ ...operation, preconditions: {} });
  },
});

/** Lets the caller change futures, and returns the records that differ from the snapshot's. */
const changedRecords = (
  store: Store,
  { changeFutures }: Pick<RestoreOptions, 'changeFutures'>,
  info: SnapshotFileInfo,
): readonly StateWrite[] => {
  const written: Operation[] = [];
  // The new revisions are not known yet. So the changes to this store are only a rehearsal, which the first log entry repeats.
  const prepared = store.takeStateWrites();
  changeFutures?.(restoredFuturesOf(store, written), info);
  return [...prepared, ...restoreWriteRecords(written)];
};

const splitIntoBatches = (stateWrites: readonly StateWrite[]): StateWrite[][] => {
  const chunks: StateWrite[][] = [[]];
  let bytes = 0;
  for (const write of stateWrites) {
    if (bytes > writeBytesMax) {
      chunks.push([]);
      bytes = 0;
    }
    chunks.at(-1)?.push(write);
    bytes += write.key.length + (write.value?.length ?? 0);
  }
  return chunks;
};

/**
 * Writes the state into a new, empty storage. A server may use it only after the promise has resolved. Throws as
 * `restoreSnapshotFile` does.
 */
export const restoreInto = async (
  storage: Storage,
  reader: SnapshotFileReader,
  options: Omit<RestoreOptions, 'directory'>,
): Promise<Restored> => {
  const { file, members } = options;
  const { info } = reader;
  checkOptions(options, info);
  const { index, term, epoch, revision } = info;
  const point: SnapshotPoint = { index, term, configuration: initialConfiguration(members) };
  const { store, corrections } = await stageRecords(storage, reader, file, point, options.onRead);
  if (store.epoch !== epoch || store.revision !== revision) {
    throw invalidState(
      file,
      `the state is at revision ${store.revision} of epoch ${store.epoch}, but the header has revision ${revision} of epoch ${epoch}.`,
    );
  }
  const keepAccess = options.keepAccess ?? true;
  const { access } = store;
  const policies = keepAccess && access !== undefined ? options.changePolicies?.(access, info) : undefined;
  store.prepareRestored({
    keepAccess,
    timeDoubtMs: Math.abs(info.timeAheadMs ?? 0),
    ...(policies && { policies }),
  });
  const [first = [], ...others] = splitIntoBatches([...corrections, ...changedRecords(store, options, info)]);
  await storage.write({
    hardState: { term, vote: undefined, commit: index },
    activate: point,
    entries: [],
    stateWrites: first,
    sync: true,
  });
  for (const stateWrites of others) await storage.write({ entries: [], stateWrites, sync: true });
  return {
    snapshot: reader.summary,
    epoch: store.epoch,
    keys: store.keys,
    sessions: store.sessions,
    policiesRevision: store.access?.revision ?? 0,
  };
};

/**
 * Makes the data directory of one server of a new cluster, with the state of a snapshot file. Call it for each server, with
 * the same file and members. The new cluster begins in the next epoch, at the snapshot's log index. The whole state is
 * held in memory, as in a server.
 *
 * Futures keep their generations, and what is left of their deadlines and TTLs. Sessions keep their answers, so a write that
 * is sent again gets its first answer as long as the session lasts. Clients that resume a subscription of the old cluster get
 * a reset. New revisions and generations are above all that the old cluster has used.
 *
 * Throws DATA_DAMAGED or DATA_FOREIGN if the file cannot be used, and CONFIGURATION_INVALID for everything else, such as a
 * directory that is not empty. Then nothing is left behind.
 */
export const restoreSnapshotFile = async (options: RestoreOptions): Promise<Restored> => {
  const { file, secretKeys, directory, identity } = options;
  const reader = await SnapshotFileReader.open(file, secretKeys);
  try {
    checkOptions(options, reader.info);
    return await makeDataDirectory({ directory, identity }, (storage) =>
      restoreInto(storage, reader, options),
    );
  } finally {
    await reader.close();
  }
};
