/** A console for one person who may see everything: its pages, its API and its history. No browser runs. */
import assert from 'node:assert/strict';
import { stringify } from 'yaml';
import { siteKey } from '../../../src/console/logins/links.ts';
import type { Topic } from '../../../src/dashboard/models/index.ts';
import { makeHistory } from '../../../test/console/support/made-history.ts';
import { Visitor } from '../../../test/console/support/visitor.ts';
import { nodeAt as pastNodeAt, pastRuns } from '../../console/site.ts';
import { Watcher } from '../../console/watcher.ts';
import { addNodes, answerOrders } from '../played-nodes.ts';
import { patient, type Group, type Site } from '../site.ts';

const window = { from: 0, count: 50 };

const pages: readonly (readonly [Topic, string])[] = [
  [{ kind: 'now', window }, 'failed'],
  [{ kind: 'nodes', filter: '', window }, 'example.com'],
  [{ kind: 'nodes', filter: 'web499', window }, 'web499'],
  [{ kind: 'keys', filter: 'nodes/', after: '' }, 'example.com'],
  [{ kind: 'plan-runs', window }, 'command'],
  [{ kind: 'cluster' }, 'leader'],
];

/** Returns its address. */
const configure = async (site: Site): Promise<string> => {
  const { port } = site.cluster;
  const url = `http://127.0.0.1:${port + 1}`;
  const settings = {
    url,
    listen: `127.0.0.1:${port + 1}`,
    servers: { endpoints: [`wss://127.0.0.1:${port}`], ca: site.cluster.path('ca', 'servers.pem') },
    key: (await site.call('console new-key')).trim(),
    roles: { staff: { view: true } },
    data: 'console',
  };
  site.save('console.yaml', stringify(settings));
  await site.call('console apply --config console.yaml');
  return url;
};

export const group: Group = {
  run: async (site) => {
    await addNodes(site, 500 * site.scale);
    await using stack = new AsyncDisposableStack();
    stack.use(answerOrders(site));
    await site.call('command run true --nodes web*');
    await makeHistory(site.path('console/history'), pastRuns(100, 10 * site.scale, 50));
    const url = await configure(site);
    const visitor = new Visitor(url, '');
    await site.measure('It starts, with 500 nodes and 1,000 past runs', async () => {
      await stack.use(site.start('console --config console.yaml')).printed('"listening"');
      await site.admin.await(siteKey, patient);
    });
    const link = /http\S+/.exec(await site.call('console link alice --role staff'))?.[0] ?? '';
    await site.measure('A login, and six pages', async () => {
      await visitor.submit('/login/link', { secret: new URL(link).searchParams.get('secret') ?? '' });
      const watcher = await Watcher.open(url, { cookie: visitor.cookie });
      stack.defer(() => watcher.close());
      for (const [topic, marker] of pages) await watcher.show(topic, marker);
    });
    const get = (name: string, path: string, proof: string): Promise<void> =>
      site.measure(name, async () => {
        const answer = await (await visitor.fetch(`/api/v1/${path}`)).text();
        assert(answer.includes(proof), answer.slice(0, 2000));
      });
    await get('API: `/nodes`', 'nodes?limit=500', 'example.com');
    await get(
      'History: a search that finds nothing',
      `history?node=${pastNodeAt(0)}&status=timed_out`,
      '"items":[]',
    );
    await get('History: an export of all runs', 'history/export?format=csv', 'run0');
  },
};
