/** The state directory of a simulated relay: its database and its files. It outlives processes and reboots. */
import { dirname } from 'node:path';
import type { Files } from '../../../src/relay/index.ts';
import type { Random } from '../random.ts';

export const stateDirectory = '/state';

type Changes = ReadonlyMap<string, string | undefined>;

interface File {
  readonly bytes: Buffer;
  readonly mtimeMs: number;
}

export interface DiskCopy {
  readonly records: ReadonlyMap<string, string>;
  readonly files: ReadonlyMap<string, File>;
  readonly directories: ReadonlyMap<string, number>;
}

export const emptyDisk: DiskCopy = { records: new Map(), files: new Map(), directories: new Map() };

const failure = (code: string, path: string): Error =>
  Object.assign(new Error(`${code}: ${path} (simulated)`), { code });

const apply = (records: Map<string, string>, changes: Changes): void => {
  for (const [name, text] of changes)
    if (text === undefined) records.delete(name);
    else records.set(name, text);
};

export class NodeDisk implements Files {
  /** Nothing more can be written. */
  isFull = false;
  /** As a process reads them. */
  records = new Map<string, string>();
  #synced = new Map<string, string>();
  #unsynced: Changes[] = [];
  #files = new Map<string, File>();
  /** With the time of their creation. */
  #directories = new Map<string, number>();
  readonly #wallMs: () => number;

  constructor(wallMs: () => number) {
    this.#wallMs = wallMs;
  }

  writeRecords(changes: Changes, sync: boolean): void {
    if (this.isFull && changes.size > 0) throw failure('ENOSPC', stateDirectory);
    apply(this.records, changes);
    this.#unsynced.push(changes);
    if (sync) for (const batch of this.#unsynced.splice(0)) apply(this.#synced, batch);
  }

  /** The last unsynced batches are lost, and perhaps the contents of files. */
  losePower(random: Random): void {
    const kept = this.#unsynced.slice(0, random.whole(0, this.#unsynced.length));
    for (const batch of kept) apply(this.#synced, batch);
    this.#unsynced = [];
    this.records = new Map(this.#synced);
    for (const [path, file] of this.#files)
      if (random.chance(0.1)) this.#files.set(path, { ...file, bytes: Buffer.alloc(0) });
  }

  copy(): DiskCopy {
    return {
      records: new Map(this.records),
      files: new Map(this.#files),
      directories: new Map(this.#directories),
    };
  }

  replace({ records, files, directories }: DiskCopy): void {
    this.records = new Map(records);
    this.#synced = new Map(records);
    this.#unsynced = [];
    this.#files = new Map(files);
    this.#directories = new Map(directories);
  }

  read(path: string): string | undefined {
    return this.#files.get(path)?.bytes.toString();
  }

  readPart(path: string, at: number, most: number): ReturnType<Files['readPart']> {
    const bytes = this.#files.get(path)?.bytes;
    return bytes && { bytes: bytes.subarray(at, at + most), size: bytes.length };
  }

  write(
    path: string,
    content: string | Uint8Array,
    { exclusive = false }: Parameters<Files['write']>[2] = {},
  ): void {
    if (!this.#directories.has(dirname(path))) throw failure('ENOENT', path);
    if (exclusive && this.#files.has(path)) throw failure('EEXIST', path);
    if (this.isFull) throw failure('ENOSPC', path);
    this.#files.set(path, { bytes: Buffer.from(content), mtimeMs: this.#wallMs() });
  }

  link(existing: string, path: string): void {
    const file = this.#files.get(existing);
    if (file === undefined) throw failure('ENOENT', existing);
    this.write(path, file.bytes, { exclusive: true });
  }

  makeDirectory(path: string): void {
    if (path === '/' || this.#directories.has(path)) return;
    if (this.isFull) throw failure('ENOSPC', path);
    this.makeDirectory(dirname(path));
    this.#directories.set(path, this.#wallMs());
  }

  list(directory: string): readonly string[] {
    const start = directory.length + 1;
    return [...this.#directories.keys(), ...this.#files.keys()]
      .filter((path) => path.lastIndexOf('/') === start - 1 && path.startsWith(directory))
      .map((path) => path.slice(start));
  }

  stat(path: string): ReturnType<Files['stat']> {
    const file = this.#files.get(path);
    const mtimeMs = file?.mtimeMs ?? this.#directories.get(path);
    if (mtimeMs === undefined) throw failure('ENOENT', path);
    return { size: file?.bytes.length ?? 0, mtimeMs };
  }

  remove(path: string): void {
    for (const entries of [this.#files, this.#directories])
      for (const name of entries.keys())
        if (name === path || name.startsWith(`${path}/`)) entries.delete(name);
  }
}
