/**
 * Losses of power with the real LevelDB. It has a small buffer here, so it often begins a new log. When the power fails, a log
 * keeps what was in it at its last sync, and any part of the rest.
 */
import {
  copyFileSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { Engine, EngineBatch } from '../../../src/store/disk/engine.ts';
import { openStorage, type Storage } from '../../../src/store/disk/index.ts';
import { KeyValueStorage } from '../../../src/store/disk/key-value-storage.ts';
import { LevelEngine } from '../../../src/store/disk/level-engine.ts';
import { temporaryDirectory } from './directories.ts';
import { emptyDump, historyOf, perform, type Turn } from './history.ts';
import {
  batch,
  bytes,
  dump,
  entries,
  hardState,
  identity,
  point,
  position,
  put,
  seeded,
  snapshotParts,
  type Dump,
} from './support.ts';

/** The least that LevelDB allows. */
const bufferBytes = 64 * 1024;
const pageBytes = 4096;

const isLog = (name: string): boolean => name.endsWith('.log');
const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;

/** Files that LevelDB removes at any moment are left out. */
const keep = (how: typeof linkSync, from: string, to: string, names: readonly string[]): void => {
  for (const name of names) if (sizeOf(join(from, name)) > 0) how(join(from, name), join(to, name));
};

/** LevelDB in a directory whose power can fail. */
class Machine {
  readonly #live: string;
  readonly #held: string;
  readonly #after: string;
  readonly #random: () => number;
  /** How much of each log is synced, and how much was before the last write. */
  #synced = new Map<string, number>();
  #syncedBefore = this.#synced;
  #last: Promise<unknown> = Promise.resolve();
  /** Called after each write, before the next one begins. */
  onWritten: () => Promise<void> = () => Promise.resolve();

  constructor(seed: number) {
    const root = temporaryDirectory();
    [this.#live, this.#held, this.#after] = [join(root, 'live'), join(root, 'held'), join(root, 'after')];
    this.#random = seeded(seed);
  }

  async open(): Promise<Storage> {
    const engine = await LevelEngine.open(this.#live, 1, bufferBytes);
    return KeyValueStorage.open(this.#watched(engine), identity, () => new Uint8Array(16));
  }

  #logs(): string[] {
    return readdirSync(this.#live).filter(isLog).sort();
  }

  /** One after the other, so that it is known which log a write went to. */
  #inTurn(write: () => Promise<void>): Promise<void> {
    const done = this.#last.then(write);
    this.#last = done;
    return done;
  }

  async #write(into: EngineBatch, sync: boolean): Promise<void> {
    this.#hold();
    this.#syncedBefore = new Map(this.#synced);
    await into.write(sync);
    const newest = this.#logs().at(-1) ?? '';
    if (sizeOf(join(this.#held, newest)) === 0) keep(linkSync, this.#live, this.#held, [newest]);
    if (sync) this.#synced.set(newest, sizeOf(join(this.#live, newest)));
    await this.onWritten();
  }

  #watched(engine: LevelEngine): Engine {
    return {
      where: engine.where,
      syncedMark: engine.syncedMark,
      batch: () => {
        const into = engine.batch();
        return {
          get isEmpty() {
            return into.isEmpty;
          },
          put: (key, value) => into.put(key, value),
          remove: (key) => into.remove(key),
          write: (sync) => this.#inTurn(() => this.#write(into, sync)),
        };
      },
      flush: () => this.#inTurn(() => engine.flush()),
      bufferBytes: 0,
      usedBytes: () => Promise.resolve(0),
      compact: () => Promise.resolve(),
      clear: (range) => this.#inTurn(() => engine.clear(range)),
      checkFiles: () => engine.checkFiles(),
      lastKey: (range) => engine.lastKey(range),
      view: () => engine.view(),
      markSynced: (number) => engine.markSynced(number),
      close: () => engine.close(),
    };
  }

  /** Keeps the files as they are, because LevelDB removes a closed log as soon as its content is in a table. */
  #hold(): void {
    const manifest = (): string => readFileSync(join(this.#live, 'CURRENT'), 'latin1').trim();
    const edits = (): Buffer => readFileSync(join(this.#live, manifest()));
    for (let before; before === undefined || !before.equals(edits());) {
      before = edits();
      rmSync(this.#held, { recursive: true, force: true });
      mkdirSync(this.#held);
      keep(copyFileSync, this.#live, this.#held, ['CURRENT', manifest(), 'synced']);
      const others = readdirSync(this.#live).filter((name) => isLog(name) || name.endsWith('.ldb'));
      keep(linkSync, this.#live, this.#held, others);
    }
  }

  /** What is left of a log: the beginning that was synced, and then perhaps some pages, others, or none. */
  #remains(log: Buffer, synced: number): Buffer {
    const share = this.#random();
    const length = synced + Math.round((log.length - synced) * this.#random());
    const left = Buffer.from(log.subarray(0, share < 0.3 ? synced : length));
    for (let page = Math.floor(synced / pageBytes); page * pageBytes < left.length; page += 1)
      if (this.#random() < share / 2)
        left.fill(0, Math.max(synced, page * pageBytes), Math.min(left.length, (page + 1) * pageBytes));
    return left;
  }

  /**
   * What the server finds if the power has failed after the last write, or while that was being written. LevelDB had not
   * written a closed log to a table yet.
   */
  async afterPowerFailure(when: 'after' | 'during'): Promise<Dump> {
    const synced = when === 'after' ? this.#synced : this.#syncedBefore;
    rmSync(this.#after, { recursive: true, force: true });
    mkdirSync(this.#after);
    for (const name of readdirSync(this.#held)) {
      const content = readFileSync(join(this.#held, name));
      const left = isLog(name) ? this.#remains(content, synced.get(name) ?? 0) : content;
      writeFileSync(join(this.#after, name), left);
    }
    const storage = await openStorage({ directory: this.#after, identity });
    try {
      return await dump(storage);
    } finally {
      await storage.close();
    }
  }
}

const turnBy = (random: () => number): Turn => {
  const below = (limit: number): number => Math.floor(random() * limit);
  return {
    appended: below(3),
    newTerm: random() < 0.1,
    truncated: below(2),
    applied: below(4),
    writes: Array.from({ length: below(4) }, () => [`key/${below(9)}`, `${random()}`.repeat(below(900))]),
    compacted: random() < 0.2 ? 3 : 0,
    snapshot: random() < 0.05,
    sync: random() < 0.5,
  };
};

describe('after a loss of power', () => {
  // Promise: durable-writes
  // Promise: damaged-data-refused
  test.each([1, 2, 3])(
    'a server opens its data, and finds every answered write (seed %i)',
    async (seed) => {
      const random = seeded(seed);
      const steps = await historyOf(Array.from({ length: 60 }, () => turnBy(random)));
      const machine = new Machine(seed);
      const storage = await machine.open();
      const states = [emptyDump, ...steps.map(({ after }) => after)];
      let answered = 0;
      for (const [at, step] of steps.entries()) {
        const when = random() < 0.5 ? 'after' : 'during';
        const found: unknown[] = [];
        machine.onWritten = async () =>
          void found.push(await machine.afterPowerFailure(when).catch((error: unknown) => error));
        await perform(storage, step);
        for (const one of found)
          expect(states.slice(answered, at + 2), `the power failed ${when} write ${at}`).toContainEqual(one);
        if (step.batch.sync) answered = at + 1;
      }
      await storage.close();
    },
    120_000,
  );

  test('a server that was receiving a snapshot has the old state, or the whole new one', async () => {
    const state = new Map(Array.from({ length: 40 }, (_, at) => [`new/${at + 10}`, 'x'.repeat(200_000)]));
    const parts = await snapshotParts(20, 3, state);
    const machine = new Machine(4);
    const storage = await machine.open();
    await storage.write(
      batch({
        hardState: hardState(1, 0),
        entries: entries(1, 3),
        stateWrites: [put('old', '1')],
        applied: position(1),
      }),
    );
    const seen: string[] = [];
    machine.onWritten = async () => {
      const { state: found, applied } = await machine.afterPowerFailure('during');
      seen.push(`${found.length} as of ${applied.index}`);
    };
    const staging = await storage.stageSnapshot(point(20, 3));
    for (const [at, part] of parts.entries()) {
      await staging.add(part);
      // Meanwhile, the server hears from its peers.
      if (at % 5 === 0)
        await storage.write(batch({ sync: false, peerWrites: [{ key: '2/told', value: bytes(`${at}`) }] }));
    }
    const staged = seen.length;
    await storage.write(batch({ activate: point(20, 3), hardState: hardState(3, 20) }));
    expect(staged).toBeGreaterThan(6);
    expect(new Set(seen.slice(0, staged))).toEqual(new Set(['1 as of 1']));
    expect(['1 as of 1', '40 as of 20']).toContain(seen.at(-1));
    const after = await machine.afterPowerFailure('after');
    expect([after.state.length, after.applied.index]).toEqual([40, 20]);
    await storage.close();
  }, 120_000);
});
