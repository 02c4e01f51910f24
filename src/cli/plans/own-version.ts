/** The version of this command, as a package for the relays that are to run it. */
import type { PackageFacts } from '../../orchestration/plans/index.ts';
import { packageVersion } from '../package-version.ts';
import { packFiles } from '../relay-update/archive.ts';
import { ownFiles } from '../relay-update/own-package.ts';
import { ownRoot } from '../relay-update/versions.ts';
import { packageOf } from './packages.ts';
import type { Package } from './packages.ts';

export const ownVersion = async (): Promise<{ readonly facts: PackageFacts; readonly archive: Package }> => {
  const archive = packageOf(await packFiles(ownFiles(ownRoot)));
  return { facts: { version: packageVersion(), ...archive.place }, archive };
};
