/**
 * Starts a server from its disk, or initializes an empty disk.
 *
 * Each start is a new incarnation of the server. Its lineage lists the earlier ones on this disk, so that peers can detect an old copy.
 */
import { FuturestoreError, hasErrorCode, lostDataAdvice } from '../../protocol/index.ts';
import {
  asLogIndex,
  asMemberId,
  asTerm,
  emptyConfiguration,
  initialConfiguration,
  Raft,
  type HardState,
  type SnapshotPoint,
} from '../raft/index.ts';
import type { AcceptPeer, PeerLogStatus, PeerTransport } from '../peers/index.ts';
import { DamagedDirectoryError, type Storage } from '../disk/index.ts';
import { Store, type StoreOptions } from '../state/index.ts';
import { lineageOf, makeIncarnation } from './members/incarnations.ts';
import type { ServerOptions } from './options.ts';
import { Server } from './server.ts';
import { tickMsOf, ticksPerHeartbeatOf } from './ticks.ts';
import { ProgressLog } from './progress-log.ts';

export interface StartServerOptions extends ServerOptions {
  readonly storage: Storage;
  /**
   * Makes the transport. `acceptPeer` returns a refusal for a peer that may not take part. The other arguments are what peers are told
   * about this server. The server sets the members before it starts the transport.
   */
  readonly transport: (
    acceptPeer: AcceptPeer,
    incarnation: number,
    status: () => PeerLogStatus,
    lineage: readonly number[],
  ) => PeerTransport;
  readonly store?: Omit<StoreOptions, 'clusterId'>;
  /** Limits of raft. By default raft uses its own, except for `applyBytesMax`. */
  readonly raft?: {
    readonly inflightMessagesMax?: number;
    readonly inflightBytesMax?: number;
    readonly appendBytesMax?: number;
    readonly uncommittedBytesMax?: number;
    readonly applyBytesMax?: number;
  };
}

/** The most bytes of entries that raft gives out at once. Small commands of this size are applied within an iteration (10 ms). */
const applyBytesMax = 128 * 1024;

/** Starts a server on what is on its disk. Throws DATA_DAMAGED if that cannot be read. */
export const startServer = async (options: StartServerOptions): Promise<Server> => {
  const { storage, environment } = options;
  const { recovered } = storage;
  const storeOptions: StoreOptions = { ...options.store, clusterId: options.clusterId };
  const store = await loadStore(options, storeOptions);
  const stored = recovered.snapshot ?? (await initialize(options));
  // A server without a log has no voters until it has asked its peers (members/founding.ts).
  const hasLog = stored.index > 0 || recovered.entries.length > 0;
  const snapshot = hasLog ? stored : { ...stored, configuration: emptyConfiguration };
  // A server that was first started with `join` keeps waiting, even if it is restarted without that flag.
  const join = options.join === true || (!hasLog && stored.configuration.voters.length === 0);
  const raft = createRaft(options, snapshot);

  const incarnation = makeIncarnation(recovered.starts, environment);
  const incarnationKnownToCluster = store.announcedIncarnationOf(options.self.id)?.incarnation;
  const lineage = lineageOf(recovered.lineage, incarnationKnownToCluster);
  // Write this incarnation before any peer hears of it: after a crash, the peer would take a disk without it for an old copy.
  await storage.write({
    entries: [],
    stateWrites: [],
    // The state gets its total here if it was restored, or was stored without one.
    stateTotal: store.writtenTotal,
    lineage: [...lineage, incarnation],
    sync: true,
  });

  // Transport and server need each other. The transport is made first, and reaches the server through this holder.
  const started: { server?: Server } = {};
  const acceptPeer: AcceptPeer = (member, presence) =>
    started.server === undefined
      ? { reason: 'this server is still starting', removed: false }
      : started.server.refusePeer(member, presence);
  const atStart = logStatusAtStart(storage, snapshot);
  const status = (): PeerLogStatus => ({ ...atStart, ...started.server?.origin });
  const transport = options.transport(acceptPeer, incarnation, status, lineage);
  const server = new Server(
    { ...options, join },
    { storage, transport, raft, incarnation, lineage, store, storeOptions },
  );
  started.server = server;
  // Raft holds the recovered entries now, so the storage can drop its references to them.
  storage.forgetEntries();
  await server.start();
  return server;
};

const loadStore = async (options: StartServerOptions, storeOptions: StoreOptions): Promise<Store> => {
  const store = new Store(storeOptions);
  const loading = new ProgressLog(options, 'loading the data');
  let loaded = 0;
  try {
    for await (const records of options.storage.readState()) {
      store.load(records);
      loaded += records.length;
      loading.report(() => ({ records: loaded }));
    }
    store.finishLoad();
  } catch (error) {
    // The store gives no advice, because it does not know where its records come from.
    if (!hasErrorCode(error, 'DATA_DAMAGED') || error instanceof DamagedDirectoryError) throw error;
    const message = `The data directory is damaged. ${error.message}. ${lostDataAdvice}`;
    throw new FuturestoreError('DATA_DAMAGED', message, { cause: error });
  }
  return store;
};

const createRaft = (options: StartServerOptions, snapshot: SnapshotPoint): Raft => {
  const { environment } = options;
  const { recovered } = options.storage;
  const emptyHardState: HardState = { term: asTerm(0), vote: undefined, commit: asLogIndex(0) };
  return new Raft({
    applyBytesMax,
    ...options.raft,
    id: asMemberId(options.self.id),
    hardState: recovered.hardState ?? emptyHardState,
    snapshot,
    entries: recovered.entries,
    applied: recovered.applied.index,
    random: () => environment.random(),
    electionTicks: Math.max(2, Math.round(options.electionTimeoutMs / tickMsOf(options))),
    heartbeatTicks: ticksPerHeartbeatOf(options),
  });
};

/**
 * Peers use this status to detect that the disk has lost data. It is never updated, because that would hide a loss: one peer could refill
 * the log, and the others would not notice that this server has also forgotten its votes.
 */
const logStatusAtStart = ({ recovered }: Storage, snapshot: SnapshotPoint): PeerLogStatus => {
  const term = recovered.hardState?.term ?? 0;
  const lastIndex = recovered.entries.at(-1)?.index ?? snapshot.index;
  return { term, lastIndex };
};

/** Records `join` as an empty configuration. The first entry replaces any other voters. */
const initialize = async ({ storage, members, join = false }: StartServerOptions): Promise<SnapshotPoint> => {
  const configuration = join ? emptyConfiguration : initialConfiguration(members.map(({ id }) => id));
  const point: SnapshotPoint = { index: asLogIndex(0), term: asTerm(0), configuration };
  await storage.write({ entries: [], stateWrites: [], compactTo: point, sync: true });
  return point;
};
