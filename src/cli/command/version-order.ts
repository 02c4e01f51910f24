/** Orders the program's versions, to show which servers and relays are behind. */
import type { ClusterStatus } from '../../protocol/index.ts';
import { packageVersion } from '../package-version.ts';

/** Such as `1.2.3`, `1.2.3-rc.1` or `1.2.3+commit`. The text after `+` is ignored. */
const versionPattern = /^(?<numbers>\d+\.\d+\.\d+)(?<preRelease>-[\w.]+)?(?:\+|$)/;

/** `~` sorts after `-`, so the release `1.2.3~` comes after its pre-release `1.2.3-rc.1`. */
const releaseSuffix = '~';

/** A string that sorts in version order, because its numbers are padded with zeros. Undefined for an invalid version. */
const sortKeyOf = (version: string): string | undefined => {
  const { numbers, preRelease } = versionPattern.exec(version)?.groups ?? {};
  if (numbers === undefined) return undefined;
  const suffix = preRelease ?? releaseSuffix;
  return `${numbers}${suffix}`.replaceAll(/\d+/g, (digits) => digits.padStart(20, '0'));
};

const isVersion = (version: string): boolean => sortKeyOf(version) !== undefined;

/** False if either version is unknown. */
export const isBehind = (version: string, other: string): boolean => {
  const key = sortKeyOf(version);
  const otherKey = sortKeyOf(other);
  return key !== undefined && otherKey !== undefined && key < otherKey;
};

/** Empty if no version is known. */
export const newestOf = (versions: readonly string[]): string =>
  versions
    .filter(isVersion)
    .reduce((newest, version) => (newest === '' || isBehind(newest, version) ? version : newest), '');

/** The version that servers should have. This program's version is included, so that servers show as behind even if all are equally old. */
export const expectedServerVersion = ({ members }: Pick<ClusterStatus, 'members'>): string =>
  newestOf([...members.map(({ version }) => version), packageVersion()]);
