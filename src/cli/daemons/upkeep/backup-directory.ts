/** Keeps backups off the local disk while the file system that should hold them is not mounted. */
import { mkdir, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { hasErrorCode } from '../../../protocol/index.ts';

const isWithin = (path: string, directory: string): boolean =>
  join(path, '/').startsWith(join(directory, '/'));

/** Resolves the symbolic links in the part of the path that exists. */
const resolveLinks = (path: string): Promise<string> =>
  realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)));

/** Whether the path is a mount point. Compares devices, because systemd's sandbox lists every writable directory as a mount. */
const hasOwnDevice = async (path: string): Promise<boolean> => {
  try {
    return (await stat(path)).dev !== (await stat(dirname(path))).dev;
  } catch (error) {
    if (hasErrorCode(error, 'ENOENT')) return false;
    throw error;
  }
};

const mountPointOf = async (path: string, isMounted: typeof hasOwnDevice): Promise<string> =>
  path === dirname(path) || (await isMounted(path)) ? path : mountPointOf(dirname(path), isMounted);

/**
 * For example, the line `nas:/backups /mnt/backups nfs defaults 0 0` gives `/mnt/backups`. Bind mounts are omitted: they can be on their
 * parent's device, so `hasOwnDevice` would report them as unmounted.
 */
const mountPointsIn = (fstab: string): readonly string[] =>
  fstab.split('\n').flatMap((line) => {
    const [source = '', path = '', , options = ''] = line.trim().split(/\s+/);
    const isBindMount = options.split(',').some((option) => option === 'bind' || option === 'rbind');
    if (source.startsWith('#') || !path.startsWith('/') || isBindMount) return [];
    // fstab writes special characters as octal escapes, such as \040 for a space.
    return path.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
      String.fromCodePoint(Number.parseInt(octal, 8)),
    );
  });

export class BackupDirectory {
  readonly #path: string;
  readonly #dataDirectory: string;
  readonly #fstab: string;
  readonly #isMounted: typeof hasOwnDevice;
  /** The directory's mount point at the last `prepare`. It reveals an unmounted file system even if fstab does not list it. */
  #lastMountPoint = '/';

  constructor(path: string, dataDirectory: string, fstab = '/etc/fstab', isMounted = hasOwnDevice) {
    this.#path = path;
    this.#dataDirectory = dataDirectory;
    this.#fstab = fstab;
    this.#isMounted = isMounted;
  }

  /** Creates the directory if it is missing. Throws if it would be on the wrong file system. */
  async prepare(): Promise<void> {
    const [backupPath, dataPath] = await Promise.all([
      resolveLinks(this.#path),
      resolveLinks(this.#dataDirectory),
    ]);
    const listed = mountPointsIn(await readFile(this.#fstab, 'utf8').catch(() => ''));
    // Resolving the links of other mount points could hang on a dead share.
    const onOwnPath = listed.filter((mountPoint) => isWithin(this.#path, mountPoint));
    const resolved = await Promise.all(onOwnPath.map(resolveLinks));
    // Every mount point above the backup directory must be mounted. Those above the data directory are in use, and need no check.
    const mountPointsToCheck = [...listed, ...resolved, this.#lastMountPoint].filter(
      (mountPoint) => isWithin(backupPath, mountPoint) && !isWithin(dataPath, mountPoint),
    );
    for (const mountPoint of mountPointsToCheck)
      if (!(await this.#isMounted(mountPoint)))
        throw new Error(
          `${mountPoint} is not mounted, so nothing is saved in ${this.#path}: mount it, or change backup.directory`,
        );
    // Create missing parents only next to the data directory. Elsewhere, a missing parent suggests an unmounted file system.
    const dataParent = dirname(dataPath);
    const isBesideData = dataParent !== '/' && isWithin(backupPath, dataParent);
    try {
      await mkdir(this.#path, { recursive: isBesideData, mode: 0o700 });
    } catch (error) {
      if (hasErrorCode(error, 'ENOENT'))
        throw new Error(`${dirname(this.#path)} does not exist: mount its file system, or create it`, {
          cause: error,
        });
      if (!hasErrorCode(error, 'EEXIST')) throw error;
    }
    this.#lastMountPoint = await mountPointOf(backupPath, this.#isMounted);
  }
}
