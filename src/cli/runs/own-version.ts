/** Packages this command's own version, for updating relays. */
import { packageOf } from '../../orchestration/operations/index.ts';
import type { Package } from '../../orchestration/operations/index.ts';
import type { PackageFacts } from '../../orchestration/plans/model/index.ts';
import { packFiles } from '../daemons/relay-update/archive.ts';
import { ownFiles } from '../daemons/relay-update/own-package.ts';
import { ownRoot } from '../daemons/relay-update/versions.ts';
import { packageVersion } from '../package-version.ts';

/** Returns the archive of this program's files, and the `facts` for the update order: the version, and what identifies the archive. */
export const packOwnVersion = async (): Promise<{
  readonly facts: PackageFacts;
  readonly archive: Package;
}> => {
  const archive = packageOf(await packFiles(ownFiles(ownRoot)));
  return { facts: { version: packageVersion(), ...archive.place }, archive };
};
