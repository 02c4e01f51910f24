/** What `include futurestore` adds to the Puppet server's CPU time for a tiny catalog, if the environment is not cached. */
import { CatalogClient } from '../../test/support/catalog-client.ts';
import type { LoopbackSite } from '../../test/support/loopback-site.ts';
import { processorSeconds } from '../machine.ts';
import { median } from '../statistics.ts';
import { hieraFiles } from './trial.ts';

export interface IncludeCost {
  readonly withoutMs: number;
  readonly withMs: number;
}

const warmUpPairs = 15;
const pairs = 25;

export const measureIncludeCost = async (site: LoopbackSite): Promise<IncludeCost> => {
  const data = hieraFiles({ 'futurestore::servers': ['fs1', 'fs2', 'fs3'] });
  const tiny = "file { '/etc/motd': content => lookup('motd', String, 'first', 'Hello') }\n";
  site.deploy('without', { ...data, 'manifests/site.pp': tiny });
  site.deploy('with', { ...data, 'manifests/site.pp': `${tiny}include futurestore\n` });
  const client = new CatalogClient(site.puppetServers[0], site.cluster.path());
  const cpuMsOf = async (environment: string): Promise<number> => {
    const before = processorSeconds(site.puppetServerPids);
    const resources = await client.compile('tiny', environment);
    if (resources.some(({ title }) => title === 'futurestore-relay') !== (environment === 'with'))
      throw new Error(`the catalog in the environment "${environment}" has the wrong resources`);
    return (processorSeconds(site.puppetServerPids) - before) * 1000;
  };
  const samples: IncludeCost[] = [];
  for (let pair = -warmUpPairs; pair < pairs; pair += 1) {
    const sample = { withoutMs: await cpuMsOf('without'), withMs: await cpuMsOf('with') };
    if (pair >= 0) samples.push(sample);
  }
  return {
    withoutMs: median(samples.map(({ withoutMs }) => withoutMs)),
    withMs: median(samples.map(({ withMs }) => withMs)),
  };
};
