/** Writes tar archives (ustar) for a host's files, Debian packages and Puppet modules. */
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

const blockBytes = 512;
const nameBytesMax = 100;
const prefixBytesMax = 155;

const octal = (value: number, length: number): string => `${value.toString(8).padStart(length - 1, '0')}\0`;

/** A long path is cut at a slash. */
const namesOf = (path: string): { readonly name: string; readonly prefix: string } => {
  if (Buffer.byteLength(path) <= nameBytesMax) return { name: path, prefix: '' };
  const cut = path.indexOf('/', path.length - nameBytesMax - 1);
  const [prefix, name] = [path.slice(0, cut), path.slice(cut + 1)];
  if (cut === -1 || Buffer.byteLength(prefix) > prefixBytesMax || Buffer.byteLength(name) > nameBytesMax)
    throw new RangeError(`the path ${path} is too long for a tar archive`);
  return { name, prefix };
};

const headerOf = (
  { path, content, mode, user = 'root', group = 'root' }: PackagedFile,
  start: string,
  modifiedSeconds: number,
): Uint8Array => {
  const isDirectory = content === undefined;
  const { name, prefix } = namesOf(`${start}${path}${isDirectory ? '/' : ''}`);
  const header = Buffer.alloc(blockBytes);
  const put = (at: number, text: string): unknown => header.write(text, at);
  put(0, name);
  put(100, octal(mode, 8));
  put(108, octal(0, 8));
  put(116, octal(0, 8));
  put(124, octal(content?.length ?? 0, 12));
  put(136, octal(modifiedSeconds, 12));
  // The checksum counts its own field as spaces.
  put(148, ' '.repeat(8));
  put(156, isDirectory ? '5' : '0');
  put(257, 'ustar\x0000');
  put(265, user);
  put(297, group);
  put(345, prefix);
  put(
    148,
    `${octal(
      header.reduce((sum, byte) => sum + byte, 0),
      7,
    )} `,
  );
  return header;
};

/** One file of an archive. `start`: before its path, such as `./`. */
export const tarEntry = (file: PackagedFile, modifiedSeconds: number, start = ''): Uint8Array => {
  const content = file.content ?? new Uint8Array();
  const rest = (blockBytes - (content.length % blockBytes)) % blockBytes;
  return Buffer.concat([headerOf(file, start, modifiedSeconds), content, new Uint8Array(rest)]);
};

export const tarEnd: Uint8Array = new Uint8Array(2 * blockBytes);

export const tar = (files: readonly PackagedFile[], modifiedSeconds: number, start = ''): Uint8Array =>
  Buffer.concat([...files.map((file) => tarEntry(file, modifiedSeconds, start)), tarEnd]);
