import { describe, expect, test } from 'vitest';
import { capacityWithin } from '../../src/store/open-files.ts';
import { openFilesMax } from '../../src/store/disk/index.ts';
import { gatewayLimits } from '../../src/store/gateway/settings.ts';
import { hasProcFor } from '../support/requirements.ts';

describe('agents take only files that the server does not need', () => {
  test('all wanted connections fit', () => {
    const all = { connectionsMax: 20_000, refusalsMax: gatewayLimits.refusalsMax };
    expect(capacityWithin(20_000, 65_536)).toEqual(all);
    expect(capacityWithin(20_000, undefined)).toEqual(all);
  });

  test.each([20_000, 4_096, 1_024, 256, 100])('with %i files, some are left', (filesMax) => {
    const { connectionsMax, refusalsMax, filesNeeded } = capacityWithin(20_000, filesMax);
    expect(connectionsMax).toBeGreaterThan(filesMax / 3);
    expect(refusalsMax).toBeGreaterThan(0);
    expect(filesMax - connectionsMax - refusalsMax).toBeGreaterThanOrEqual(Math.min(300, filesMax / 2 - 1));
    expect(capacityWithin(20_000, filesNeeded).filesNeeded).toBeUndefined();
  });

  test('the limit of this process is known on Linux, and may be unknown', () => {
    if (hasProcFor('the limit on open files')) expect(openFilesMax()).toBeGreaterThan(0);
    expect(openFilesMax('/nowhere')).toBeUndefined();
  });
});
