/** An upload keeps the mode and the owner of what it replaces, as `cp` does, so that no private file becomes readable. */
import { lstatSync, statSync } from 'node:fs';
import type { Stats } from 'node:fs';
import { dirname } from 'node:path';
import process from 'node:process';
import { codeOf } from '../../../lib/values/index.ts';
import { pathIn, TransferError } from '../../../orchestration/transfer/index.ts';
import type { Access, Entry } from '../../../orchestration/transfer/index.ts';

/** What the order specifies. */
interface RequestedAccess {
  /** The entries arrive with the mode that was asked for. */
  readonly setsMode: boolean;
  readonly owner: Access['owner'];
}

/** Follows links, because the readers of a link's path are those of its target. */
const existingAt = (path: Buffer): Stats | undefined => {
  try {
    return statSync(path);
  } catch (error) {
    if (['ENOENT', 'ELOOP', 'ENOTDIR'].includes(String(codeOf(error)))) return undefined;
    throw error;
  }
};

const setuid = 0o4000;
const setgid = 0o2000;

/** Whether this process can give these IDs to a file that it creates in `parent`. */
const mayGiveTo = ({ uid, gid }: Stats, parent: Stats): boolean => {
  if (process.geteuid?.() === 0) return true;
  const inheritsGroup = (parent.mode & setgid) !== 0 && parent.gid === gid;
  return uid === process.geteuid?.() && (inheritsGroup || process.getgroups?.().includes(gid) === true);
};

const stickyAndWritableByAll = 0o1002;

/** In a directory such as /tmp, any user can create a name first, to get what is written to it. Linux refuses that too (`protected_regular`). */
const couldBePlanted = ({ uid }: Stats, parent: Stats): boolean => {
  const isShared = (parent.mode & stickyAndWritableByAll) === stickyAndWritableByAll;
  return isShared && uid !== parent.uid && uid !== process.geteuid?.();
};

/** The access for each entry of an upload that replaces `root`. `shownRoot` names it in errors. */
export const accessKeeper = (
  root: string,
  shownRoot: string,
  { setsMode, owner }: RequestedAccess,
): ((entry: Entry) => Partial<Access>) => {
  if (setsMode && owner !== undefined) return () => ({ owner });
  const parent = statSync(dirname(root));
  const replaced = lstatSync(root, { throwIfNoEntry: false });
  if (replaced !== undefined && replaced.uid !== owner?.uid && couldBePlanted(replaced, parent))
    throw new TransferError(
      `${shownRoot} belongs to another user, in a directory where anyone could have created it: upload with --mode and --owner, or mode and owner in a plan`,
    );
  return ({ path, isDirectory }) => {
    const existing = existingAt(pathIn(root, path));
    const isSameKind = isDirectory === true ? existing?.isDirectory() : existing?.isFile();
    if (existing === undefined || isSameKind !== true) return { owner };
    if (owner === undefined && !mayGiveTo(existing, parent))
      throw new TransferError(
        `${pathIn(shownRoot, path).toString()} belongs to ${existing.uid}:${existing.gid}, which only a relay that runs as root can keep: to change that, upload with --owner, or owner in a plan`,
      );
    // For a directory, setgid and sticky only concern its entries.
    if (!setsMode && isDirectory !== true && (existing.mode & (setuid | setgid)) !== 0)
      throw new TransferError(
        `${pathIn(shownRoot, path).toString()} is setuid or setgid, which new content must not inherit: to drop that, upload with --mode, or mode in a plan`,
      );
    const mode = existing.mode & (isDirectory === true ? 0o3777 : 0o777);
    return { owner: owner ?? existing, ...(!setsMode && { mode }) };
  };
};
