import { expect, test } from 'vitest';
import { checkOneCluster, type Greeting } from '../../src/cli/doctor/one-cluster.ts';

const [a, b] = ['wss://a:1', 'wss://b:1'] as const;
type Differences = Partial<Greeting['welcome']>;

const greeting = (endpoint: string, differences: Differences): Greeting => ({
  endpoint,
  welcome: { clusterId: 'c', revision: 5, endpoints: [a, b], serverName: endpoint, ...differences },
});

test.each<[string, Differences, Differences, string | undefined]>([
  ['one founding', { foundingId: '1' }, { foundingId: '1' }, undefined],
  ['a member that lags', { foundingId: '1', endpoints: [a] }, { foundingId: '1' }, undefined],
  ['a server that waits to be added', { foundingId: '1', endpoints: [a] }, { revision: 0 }, undefined],
  ['an older cluster', {}, {}, undefined],
  ['two foundings', { foundingId: '1' }, { foundingId: '2' }, 'founded separately'],
  ['an older cluster that was split by a longer list', { endpoints: [a] }, {}, 'disagree on the members'],
  ['two cluster ids', {}, { clusterId: 'd' }, 'different clusters'],
])('doctor compares the servers: %s', (_what, first, second, problem) => {
  expect(checkOneCluster([greeting(a, first), greeting(b, second)])).toEqual(
    problem === undefined ? [] : [{ status: 'failed', message: expect.stringContaining(problem) as string }],
  );
});
