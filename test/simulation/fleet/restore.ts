/** The end of some runs: a snapshot is saved while plans run, the cluster is lost a little later, and a new one is restored from it. */
import { detachTurns, dropRequests, haltWork } from '../../../src/orchestration/orchestrator/index.ts';
import type { Client } from '../../../src/client/index.ts';
import type { SnapshotReadPart } from '../../../src/protocol/index.ts';
import { MemoryDisk, openMemoryStorage, type SnapshotFileReader } from '../../../src/store/disk/index.ts';
import { restoreInto } from '../../../src/store/server/index.ts';
import type { Command } from '../../../src/store/state/index.ts';
import { Machine, type MachineMember, type MachineWorld } from '../machine.ts';
import { PeerNetwork } from '../peer-network.ts';
import type { AppliedChanges } from '../checks/work-checks.ts';

export const restoredClusterId = '6'.repeat(32);

export const saveSnapshot = async (client: Client): Promise<readonly SnapshotReadPart[]> => {
  const parts: SnapshotReadPart[] = [];
  for await (const part of client.readSnapshot()) parts.push(part);
  return parts;
};

/** As `futurestore snapshot restore` does, without the file. */
const restoredDisk = async (
  parts: readonly SnapshotReadPart[],
  diskId: Uint8Array,
  savedAtMs: number,
): Promise<MemoryDisk> => {
  const disk = new MemoryDisk('restored');
  const identity = { clusterId: restoredClusterId, member: 1 };
  const storage = await openMemoryStorage({ identity, disk, makeDiskId: () => diskId });
  const left = parts.map((part) => ({ ...part, number: part.part }));
  const reader = {
    info: { ...parts[0], savedAtMs },
    next: () => Promise.resolve(left.shift()),
  } as unknown as SnapshotFileReader;
  await restoreInto(storage, reader, {
    file: 'snapshot',
    identity,
    members: [1],
    changeFutures: (futures) => {
      detachTurns(futures);
      dropRequests(futures);
      haltWork(futures);
    },
  });
  await storage.close();
  return disk;
};

const nothing = (): void => undefined;

/** One server at the place of the first one. The checks of the store know only one history, so they do not watch it. */
export const startRestoredServer = async (
  old: MachineWorld,
  member: MachineMember,
  parts: readonly SnapshotReadPart[],
  onApplied: (entry: AppliedChanges, commands: readonly Command[]) => void,
  wallOffsetMs?: number,
): Promise<void> => {
  const { time, trace, counts, plan } = old;
  const random = (name: string): ReturnType<MachineWorld['random']> => old.random(`restored/${name}`);
  const peers = new PeerNetwork({
    time,
    trace,
    counts,
    random: random('peers'),
    conditions: { ...plan.network },
    encodes: false,
    onRefused: nothing,
    onSent: nothing,
    loses: () => false,
    onReceived: nothing,
  });
  const machine = new Machine(member, {
    ...old,
    clusterId: restoredClusterId,
    peers,
    random,
    fileOf: () => [],
    observe: () => ({
      applied: ({ term }, log, outcome) => {
        if (log !== undefined && outcome !== undefined)
          onApplied({ changes: outcome.changes, timeMs: log.timeMs, term }, log.commands);
      },
      restored: nothing,
    }),
    wrapStorage: (_, storage) => storage,
    judgeAnswers: () => ({ asked: nothing, noticed: nothing, told: nothing, done: nothing }),
    letIn: nothing,
    started: nothing,
    ended: nothing,
  });
  if (wallOffsetMs !== undefined) machine.clock.wallOffsetMs = wallOffsetMs;
  machine.disk.replace(await restoredDisk(parts, random('disk').bytes(16), machine.clock.wallMs()));
  machine.start();
};
