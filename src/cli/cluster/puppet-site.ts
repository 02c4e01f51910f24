/** A cluster whose servers the Puppet module has set up. Its members are changed in Hiera, not with files. */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import { readTextFile } from '../../lib/text/index.ts';
import type { Member } from '../../protocol/index.ts';
import type { CommandClient } from '../command/environment.ts';
import { relayProfilePath } from '../command/profile-places.ts';

type Addresses = Pick<Member, 'peersAddress' | 'agentsUrl'>;

/** The addresses that the class `futurestore::server` gives a server. */
export const moduleAddresses = (name: string): Addresses => ({
  peersAddress: `${name}:7431`,
  agentsUrl: `wss://${name}:7421`,
});

export const hasModuleAddresses = (server: Addresses & Pick<Member, 'name'>): boolean => {
  const { peersAddress, agentsUrl } = moduleAddresses(server.name);
  return server.peersAddress === peersAddress && server.agentsUrl === agentsUrl;
};

/** The cluster id that `futurestore::server` derives from the default cluster name. */
const defaultClusterId = createHash('sha256').update('futurestore futurestore').digest('hex').slice(0, 32);

/** How the servers were set up, judging by a profile. Only a profile that Puppet has written shows this. */
const readServerSetup = (profile: string): 'with_puppet' | 'without_puppet' | 'unknown' => {
  const text = readTextFile(profile);
  if (!text.startsWith('# Puppet writes this file.')) return 'unknown';
  // The module writes this line if `futurestore::ca` is set in Hiera, which means that Puppet manages only the relays.
  return /^ca: servers\.pem$/m.test(text) ? 'without_puppet' : 'with_puppet';
};

/** Whether a snapshot of this cluster, restored on this machine, is likely to be a Puppet site's. */
export const isSnapshotOfPuppetSite = (clusterId: string): boolean => {
  try {
    return clusterId === defaultClusterId || readServerSetup(relayProfilePath) === 'with_puppet';
  } catch {
    return false;
  }
};

/** How to restore a snapshot on a Puppet site. */
export const restoreSteps = (file: string, sha256: string, isEncrypted: boolean): string =>
  [
    'To restore a cluster that Puppet manages, copy the snapshot to where its servers can fetch it, and set this in Hiera:',
    '  futurestore::server::restore:',
    `    source: ${JSON.stringify(isEncrypted ? `puppet:///modules/profile/${basename(file)}` : file)}`,
    `    sha256: "${sha256}"`,
    ...(isEncrypted ? ['    key: AGE-SECRET-KEY-…   # encrypt it with eyaml'] : []),
    'Then run puppet agent --test on each server.',
  ].join('\n');

/** Whether Puppet manages this running cluster. If the profile does not show it, the module's default cluster id decides. */
export const isPuppetSite = async (
  client: CommandClient,
  {
    members,
    profile,
    timeoutMs,
  }: { readonly members: readonly Member[]; readonly profile: string; readonly timeoutMs: number },
): Promise<boolean> => {
  if (!members.every(hasModuleAddresses)) return false;
  const setup = readServerSetup(profile);
  if (setup !== 'unknown') return setup === 'with_puppet';
  const { clusterId } = await client.status({ timeoutMs });
  return clusterId === defaultClusterId;
};

/** The Hiera setting that lists these servers. */
export const serversInHiera = (servers: readonly Pick<Member, 'id' | 'name'>[]): string =>
  `  futurestore::servers: { ${servers.map(({ id, name }) => `${name}: ${id}`).join(', ')} }`;

/** What to do after `name` was added to the cluster. If it replaces a server of the same name, that server's data must be deleted. */
export const puppetSteps = (
  servers: readonly Pick<Member, 'id' | 'name'>[],
  name: string,
  replaced: Member | undefined,
): readonly string[] => [
  'Puppet manages this cluster. Set this in Hiera:',
  serversInHiera(servers),
  `then, on ${name}:`,
  ...(replaced?.name === name
    ? ['  systemctl stop futurestore-server', '  rm -rf /var/lib/futurestore-server/data']
    : []),
  '  puppet agent --test',
];
