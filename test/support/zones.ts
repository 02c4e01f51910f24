import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const systemZones = '/usr/share/zoneinfo';

/** Writes a tzdata directory of this version, in which Berlin has given up summer time, and Paris is unchanged. */
export const writeZones = (directory: string, version: string): void => {
  cpSync(join(systemZones, 'Etc/GMT-1'), join(directory, 'Europe/Berlin'), { dereference: true });
  cpSync(join(systemZones, 'Europe/Paris'), join(directory, 'Europe/Paris'), { dereference: true });
  writeFileSync(join(directory, 'tzdata.zi'), `# version ${version}\n`);
};
