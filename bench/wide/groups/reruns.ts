/** Nodes with 20 inputs each. Their Puppet runs are only writes. The PuppetDB service runs in this process, so it is not measured. */
import { resolveOperation } from '../../../src/client/index.ts';
import { questionService } from '../../reruns/question-service.ts';
import { fill, puppetDb } from '../../reruns/servers.ts';
import { patient, range, type Group } from '../site.ts';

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
      await site.measure('Inputs of a tenth change, until the first rerun', async () => {
        const changed = range(10);
        await site.write(
          changed.map((at) => resolveOperation(`shared/group${at}/value0`, 'new', { supersede: true })),
        );
        await admin.awaitMany('nodes/*/orders/*/*', patient);
      });
    } finally {
      stopped.abort();
      await service;
    }
  },
};
