/** Nodes with 20 inputs each. Their Puppet runs are only writes. The PuppetDB service runs in this process, so it is not measured. */
import { questionService } from '../../reruns/question-service.ts';
import { fill, puppetDb } from '../../reruns/servers.ts';
import { patient, type Group } from '../site.ts';

export const group: Group = {
  run: async (site) => {
    const { admin } = site;
    const stopped = new AbortController();
    const service = questionService({
      client: admin,
      send: (request) => Promise.resolve(puppetDb.answer(request)),
      recheckMs: 300_000,
    }).run(stopped.signal);
    try {
      await site.measure('500 nodes record three Puppet runs each', () =>
        fill(admin, true, 500 * site.scale),
      );
      await site.measureCall('`reruns`', 'reruns', `${500 * site.scale} of`);
      await site.measure('An input of 5 nodes changes, until the first rerun', async () => {
        await admin.resolve('shared/group0/value0', 'new', { supersede: true });
        await admin.awaitMany('nodes/*/orders/*/*', patient);
      });
    } finally {
      stopped.abort();
      await service;
    }
  },
};
