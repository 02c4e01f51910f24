/** How a server numbers the connections of its gateways. */
import type { ConnectionId } from '../port.ts';

/** The most gateways of a server. */
export const gatewaysMax = 64;

/** A `ConnectionId` is unique only within its gateway. The log combines both into one number, which is unique within the server. */
export const connectionNumber = (gateway: number, connection: ConnectionId): number =>
  connection * gatewaysMax + gateway;
export const gatewayOf = (numberInLog: number): number => numberInLog % gatewaysMax;
export const connectionIdOf = (numberInLog: number): ConnectionId => Math.floor(numberInLog / gatewaysMax);
