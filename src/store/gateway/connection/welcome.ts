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

/** The addresses at which agents should look for servers. */
export const advertisedEndpoints = (
  { advertise }: GatewaySetup,
  { identity }: LocalStatus,
): readonly string[] => (advertise.length > 0 ? advertise : identity.endpoints);

export const welcomeOf = (
  setup: GatewaySetup,
  status: LocalStatus,
  { principal: principalName, identity: clientIdentity }: Pick<Authentication, 'principal' | 'identity'>,
  clientLevel: number,
  { requestsInFlightMax, subscriptionsMax }: ConnectionLimits,
): Welcome => {
  // The values that policies substitute into this client's key patterns.
  const variables = clientIdentity?.principal.variables;
  const { clusterId, epoch, foundingId, serverId, serverName } = status.identity;
  return {
    clusterId,
    epoch,
    revision: status.revision,
    serverId,
    serverName,
    principal: principalName,
    limits: {
      frameBytesMax: setup.limits.frameBytesMax,
      valueBytesMax: protocolLimits.valueBytesMax,
      requestsInFlightMax,
      subscriptionsMax,
      operationsPerWriteMax: protocolLimits.operationsPerWriteMax,
    },
    endpoints: advertisedEndpoints(setup, status),
    // A level is a protocol version. Older clients would close the connection if they got these fields.
    ...(clientLevel >= firstLevelWithServerLevel && { level: protocolLevel }),
    ...(clientLevel >= firstLevelWithVariables && variables !== undefined && { variables }),
    ...(clientLevel >= foundingIdLevel && foundingId !== undefined && { foundingId }),
  };
};
