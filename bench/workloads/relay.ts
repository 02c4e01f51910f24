/** Measures what each node carries: a relay that has nothing to do, after a day with runs. */
import { MeasuredRelay } from '../../test/support/measured-relay.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import type { SystemsWorkload } from '../workload.ts';

/** Puppet runs every half hour. */
const runsOfADay = 48;
const keysOfARun = 20;
/** By then a relay has given back what its work needed. */
const restMs = 30_000;

export const relayWorkload: SystemsWorkload = {
  name: 'relay',
  about: `a relay at rest, after ${runsOfADay} orders with ${4 * keysOfARun} requests each`,
  rounds: 1,
  figures: [
    { name: 'memory', unit: 'MB', better: 'less', limit: 60 },
    { name: 'memory without program files', unit: 'MB', better: 'less' },
    { name: 'wake-ups', unit: 'a minute', better: 'less' },
  ],
  futurestore: async ({ cluster }, { quick }) => {
    const relay = await MeasuredRelay.start(cluster);
    try {
      await sleep(restMs);
      await relay.work(quick ? 4 : runsOfADay, keysOfARun);
      await sleep(restMs);
      const before = relay.wakeUps();
      await sleep(restMs);
      const { resident, own } = relay.memory();
      return {
        memory: resident,
        'memory without program files': own,
        'wake-ups': ((relay.wakeUps() - before) * 60_000) / restMs,
      };
    } finally {
      await relay.close();
    }
  },
};
