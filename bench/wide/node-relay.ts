/** The real relay of the node web1, which counts as a caller. */
import { PuppetAgents } from '../../test/support/puppet-agents.ts';
import { commandOf, type Site } from './site.ts';

export const node = 'web1';

export const startRelay = async (
  site: Site,
  profile = '',
): Promise<AsyncDisposable & { readonly agents: PuppetAgents }> => {
  const agents = new PuppetAgents(site.cluster);
  await agents.add(node, '', profile, commandOf(site.build));
  const followed = site.meter.follow(agents.relayProcessId(node));
  return {
    agents,
    [Symbol.asyncDispose]: async () => {
      await agents.close();
      followed[Symbol.dispose]();
    },
  };
};
