/** Writes tar archives for a host's files, Debian packages and Puppet modules. */
import { createTarPacker } from 'modern-tar';

export interface PackagedFile {
  /** Without a slash at the start. A directory has none at the end either. */
  readonly path: string;
  /** Absent: it is a directory. */
  readonly content?: Uint8Array;
  /** The permissions. */
  readonly mode: number;
  /** The owner's names. tar uses root if they are absent, or unknown on the machine. */
  readonly user?: string;
  readonly group?: string;
  /** An administrator may change it, and an upgrade keeps the changes. */
  readonly isConfiguration?: true;
}

/** Takes one file at a time from `files`, so that an archive need not fit into memory. */
export const writeTar = async (
  files: Iterable<PackagedFile & { readonly modifiedSeconds: number }>,
  write: (bytes: Uint8Array) => Promise<void> | void,
): Promise<void> => {
  const { readable, controller } = createTarPacker();
  const addFiles = async (): Promise<void> => {
    for (const { path, content, mode, modifiedSeconds, user = 'root', group = 'root' } of files) {
      const entry =
        content === undefined ? ({ name: `${path}/`, type: 'directory' } as const) : { name: path };
      const mtime = new Date(modifiedSeconds * 1000);
      const size = content?.length ?? 0;
      const body = controller.add({ ...entry, size, mode, mtime, uname: user, gname: group }).getWriter();
      if (content !== undefined) await body.write(content);
      await body.close();
    }
    controller.finalize();
  };
  await Promise.all([addFiles(), readable.pipeTo(new WritableStream({ write }))]);
};

/** `start` goes before each path, such as `./`. */
export const tar = async (
  files: readonly PackagedFile[],
  modifiedSeconds: number,
  start = '',
): Promise<Uint8Array> => {
  const pieces: Uint8Array[] = [];
  const dated = files.map((file) => ({ ...file, path: `${start}${file.path}`, modifiedSeconds }));
  await writeTar(dated, (bytes) => void pieces.push(bytes));
  return Buffer.concat(pieces);
};
