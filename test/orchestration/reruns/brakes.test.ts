/** The `examples` are sequences that a short search would miss. */
import * as fc from 'fast-check';
import { test } from 'vitest';
import { seedOr, shortOrLong } from '../../support/length.ts';
import { harmfulExport, massLoss, trial } from './support/brake-properties.ts';

const numRuns = Number(process.env['CASES'] ?? shortOrLong(200, 10_000));
const options = { numRuns, seed: seedOr(1), includeErrorInReport: true };
const timeoutMs = 120_000 + 200 * numRuns;
const pair = { count: 2, failuresMax: 3, hasOwnQueries: false, graceSeconds: 60 } as const;

// Promise: reruns-are-safe
test(
  'a harmful export breaks no more than the limits allow, and its fix reaches all',
  () =>
    fc.assert(harmfulExport, {
      ...options,
      examples: [
        [
          { ...pair, harm: 'broken' },
          [
            ['failed compilation', 0, 70],
            ['harmful', 0, 1],
            ['failed compilation', 0, 70],
          ],
        ],
        [
          { ...pair, harm: 'firewall' },
          [
            ['harmful', 0, 70],
            ['lost draft', 3, 70],
            ['harmful', 0, 4],
            ['revert', 0, 70],
          ],
        ],
        [
          { ...pair, harm: 'firewall', graceSeconds: 600 },
          [
            ['lost draft', 0, 70],
            ['harmless', 0, 70],
            ['harmful', 0, 1],
            ['regular run', 0, 70],
          ],
        ],
        [
          { ...pair, harm: 'broken', count: 4, failuresMax: 1 },
          [
            ['lost draft', 3, 70],
            ['key', 0, 70],
            ['harmful', 0, 1],
            ['reports together', 3, 70],
          ],
        ],
        // Only the second of two harmful changes is taken back: before the first has been blamed, and after that.
        [
          { ...pair, harm: 'broken' },
          [
            ['outage', 0, 70],
            ['harmful', 0, 70],
            ['reports together', 3, 70],
            ['harmful', 10, 70],
            ['reports together', 1, 70],
            ['revert', 4, 70],
            ['pause', 1, 70],
            ['outage', 0, 70],
          ],
        ],
        [
          { ...pair, harm: 'broken' },
          [
            ['harmful', 0, 70],
            ['regular run', 0, 70],
            ['outage', 0, 70],
            ['harmful', 1, 70],
            ['regular run', 0, 70],
            ['revert', 1, 70],
            ['pause', 0, 70],
            ['outage', 0, 70],
          ],
        ],
      ],
    }),
  timeoutMs,
);

// Promise: reruns-are-safe
test(
  'no rerun applies the loss of most members, and only such a loss is held',
  () =>
    fc.assert(massLoss, {
      ...options,
      examples: [
        [
          'exports',
          [
            ['lost draft', 0, 70],
            ['key', 0, 4],
            ['most leave', 0, 70],
            ['all leave', 0, 70],
            ['regular run', 0, 4],
            ['one returns', 0, 70],
          ],
        ],
        [
          'exports',
          [
            ['most leave', 0, 70],
            ['failed compilation', 0, 70],
            ['all leave', 0, 70],
            ['regular run', 0, 1],
            ['one returns', 0, 70],
          ],
        ],
        [
          'one export',
          [
            ['one leaves', 0, 70],
            ['one leaves', 1, 70],
            ['resume', 9, 70],
            ['all return', 0, 1],
            ['regular run', 0, 15],
            ['most leave', 0, 70],
          ],
        ],
        [
          'one export',
          [
            ['one leaves', 1, 70],
            ['regular run', 0, 1],
            ['one leaves', 2, 70],
            ['most leave', 0, 70],
          ],
        ],
        [
          'one export',
          [
            ['one leaves', 1, 70],
            ['regular run', 0, 4],
            ['one leaves', 2, 70],
            ['all leave', 0, 70],
            ['all return', 0, 70],
            ['most leave', 0, 70],
          ],
        ],
        [
          'one export',
          [
            ['lost draft', 0, 70],
            ['regular run', 0, 70],
            ['resume', 0, 70],
            ['regular run', 0, 1],
            ['all leave', 0, 70],
          ],
        ],
        [
          'exports',
          [
            ['outage', 0, 70],
            ['most leave', 0, 70],
            ['reports together', 1, 70],
            ['all return', 0, 70],
            ['outage', 0, 4],
            ['most leave', 0, 70],
            ['one returns', 0, 70],
          ],
        ],
        [
          'exports',
          [
            ['all leave', 0, 70],
            ['outage', 0, 70],
            ['all return', 0, 70],
            ['reports together', 0, 70],
            ['all leave', 0, 70],
            ['one returns', 0, 70],
          ],
        ],
      ],
    }),
  timeoutMs,
);

// Promise: reruns-are-safe
test(
  'no rerun is the first to apply a trial or a failed run, and real runs arrive',
  () => fc.assert(trial, options),
  timeoutMs,
);
