import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';

export const systemZones = '/usr/share/zoneinfo';

/** Until the test ends, the machine has a tzdata of this version, in which Berlin has given up summer time, and Paris is unchanged. */
export const useZones = (directory: string, version: string): void => {
  cpSync(join(systemZones, 'Etc/GMT-1'), join(directory, 'Europe/Berlin'), { dereference: true });
  cpSync(join(systemZones, 'Europe/Paris'), join(directory, 'Europe/Paris'), { dereference: true });
  writeFileSync(join(directory, 'tzdata.zi'), `# version ${version}\nL Europe/Berlin Arctic/Longyearbyen\n`);
  vi.stubEnv('TZDIR', directory);
  onTestFinished(() => void vi.unstubAllEnvs());
};
