import { describe, expect, test } from 'vitest';
import { faultHead, faultLine, runChaos } from '../chaos/run.ts';
import type { ChaosReport } from '../chaos/run.ts';

/** CI's summary shows one line of a failure, so that line names the violations. */
const expectNoViolation = ({ violations, directory }: ChaosReport): void => {
  const summary = violations.join('; ').replaceAll(/\s+/g, ' ');
  expect(violations, `${summary} (the files are in ${directory})`).toEqual([]);
};

describe('under the load of six clients nothing that was promised is broken', () => {
  // `npm run chaos` takes longer runs, five servers, and whatever seed.
  test('while processes are killed and stopped, disks full, files damaged, networks cut', async () => {
    const report = await runChaos({
      servers: 3,
      seconds: 20,
      faultsMin: 6,
      seed: 7,
      faults: [],
    });
    console.log([...report.skipped, faultHead, ...report.faults.map(faultLine)].join('\n'));
    expectNoViolation(report);
    expect(report.faults.length).toBeGreaterThanOrEqual(6);
    expect(report.load.acknowledged.length).toBeGreaterThan(200);
    expect(report.load.history.length).toBeGreaterThan(500);
    expect(report.rules['awaits end']?.judged).toBeGreaterThan(50);
  });
});

test('turns and plans keep their limits while relays and servers are killed', async () => {
  const report = await runChaos({
    servers: 3,
    nodes: 3,
    clients: 1,
    seconds: 8,
    faultsMin: 4,
    seed: 3,
    faults: ['kill-leader', 'pause-leader', 'kill-relay', 'stop-relay'],
  });
  console.log([faultHead, ...report.faults.map(faultLine)].join('\n'));
  expectNoViolation(report);
  expect(report.nodes?.turns.ok).toBeGreaterThanOrEqual(3);
  expect(report.nodes?.plans.ok).toBeGreaterThanOrEqual(1);
});
