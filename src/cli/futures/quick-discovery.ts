/** Server discovery for `quick-write.ts`: stores the cluster's other servers as the client library would. */
import { learnServers, type LearnedServers } from '../../client/index.ts';
import { readPem } from '../../lib/certificates/index.ts';
import { rememberedServers } from '../command/servers-directory.ts';
import type { ServerRoute } from './quick-route.ts';

export const rememberServers = (
  { endpoint, endpoints, credentials }: ServerRoute,
  advertised: LearnedServers,
): void => {
  const { rememberServersIn } = rememberedServers();
  if (rememberServersIn === undefined) return;
  const profile = { endpoints, ca: readPem(credentials.ca, 'certificate') };
  learnServers(rememberServersIn, profile, endpoint, advertised);
};
