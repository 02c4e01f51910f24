/** Rules broken in src/store/disk: what is on disk. */
import type { Mutation } from '../mutation.ts';

export const diskMutations: readonly Mutation[] = [
  {
    name: 'skip-the-fsync',
    rule: 'A write that must be durable is synced.',
    file: 'store/disk/key-value-storage.ts',
    find: 'engineBatch.write(sync)',
    replace: 'engineBatch.write(false)',
    quick: true,
  },
  {
    name: 'state-without-a-sync',
    rule: 'No synced write builds on one that a loss of power can take.',
    file: 'store/disk/key-value-storage.ts',
    find: 'sync = batch.sync || !engineBatch.isEmpty;',
    replace: 'sync = batch.sync;',
    quick: true,
  },
  {
    name: 'unsynced-batch-in-the-chain',
    rule: 'A loss of power leaves no gap, although LevelDB does not sync the logs that it closes.',
    file: 'store/disk/key-value-storage.ts',
    find: 'const number = sync ? this.#writes.link(engineBatch, this.#last) : undefined;',
    replace: `const link = this.#writes.link(engineBatch, this.#last);
    sync = batch.sync;
    const number = sync ? link : undefined;`,
    quick: true,
  },
  {
    name: 'snapshot-without-a-sync',
    rule: 'A snapshot is on disk before it replaces the state.',
    file: 'store/disk/staging.ts',
    find: 'await this.#watched(this.#engine.flush());',
    replace: '',
    quick: true,
  },
  {
    name: 'checksums-not-compared',
    rule: 'A damaged record is found by its checksum.',
    file: 'lib/checksums/sealed.ts',
    find: 'return record.readUInt32BE(0) === recordChecksum(name, content) ? content : undefined;',
    replace: 'return content;',
    needs: ['flip_bit'],
    likelySeed: 98,
  },
  {
    name: 'state-not-added-up',
    rule: 'A state that lacks a record, or has an earlier version of one, is neither sent nor started with.',
    file: 'store/disk/checked-state.ts',
    find: "checkTotal(where, 'state records', found.total, expected);",
    replace: '',
    needs: ['wrong_record'],
    likelySeed: 35,
  },
  {
    name: 'lost-writes-not-noticed',
    rule: 'A disk that has lost synced writes is refused.',
    file: 'store/disk/recovery.ts',
    find: 'writes.number < syncedMark',
    replace: 'writes.number < 0',
    needs: ['lying_disk'],
    likelySeed: 64,
  },
  {
    name: 'old-generation-kept',
    rule: 'The state of an installed snapshot replaces the previous state.',
    file: 'store/disk/key-value-storage.ts',
    find: 'this.#generation = staging.generation;',
    replace: '',
    quick: true,
  },
  {
    name: 'point-without-the-outgoing-half',
    rule: 'A snapshot contains the whole configuration: both halves, if it is a joint one.',
    file: 'store/disk/points.ts',
    find: 'votersOutgoing: [...configuration.votersOutgoing],',
    replace: 'votersOutgoing: [],',
    needs: ['member-changes'],
    likelySeed: 9,
  },
];
