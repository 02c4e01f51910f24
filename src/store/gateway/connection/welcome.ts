/** The first message to an agent: which server this is, which principal the agent is, and its limits. */
import { foundingIdLevel, limits as protocolLimits, protocolLevel } from '../../../protocol/index.ts';
import type { Welcome } from '../../../protocol/index.ts';
import type { LocalStatus } from '../../server/index.ts';
import type { Authentication } from '../identity/authentication.ts';
import { firstLevelWithServerLevel, firstLevelWithVariables } from './client-levels.ts';
import type { GatewaySetup } from '../setup.ts';

export interface ConnectionLimits {
  readonly requestsInFlightMax: number;
  readonly subscriptionsMax: number;
}

export const welcomeOf = (
  { limits, advertise }: GatewaySetup,
  { identity: serverIdentity, revision }: LocalStatus,
  { principal: principalName, identity: clientIdentity }: Pick<Authentication, 'principal' | 'identity'>,
  clientLevel: number,
  { requestsInFlightMax, subscriptionsMax }: ConnectionLimits,
): Welcome => {
  // The values that policies substitute into this client's key patterns.
  const variables = clientIdentity?.principal.variables;
  const { clusterId, epoch, foundingId, serverId, serverName, endpoints } = serverIdentity;
  return {
    clusterId,
    epoch,
    revision,
    serverId,
    serverName,
    principal: principalName,
    limits: {
      frameBytesMax: limits.frameBytesMax,
      valueBytesMax: protocolLimits.valueBytesMax,
      requestsInFlightMax,
      subscriptionsMax,
      operationsPerWriteMax: protocolLimits.operationsPerWriteMax,
    },
    endpoints: advertise.length > 0 ? advertise : endpoints,
    // A level is a protocol version. Older clients would close the connection if they got these fields.
    ...(clientLevel >= firstLevelWithServerLevel && { level: protocolLevel }),
    ...(clientLevel >= firstLevelWithVariables && variables !== undefined && { variables }),
    ...(clientLevel >= foundingIdLevel && foundingId !== undefined && { foundingId }),
  };
};
