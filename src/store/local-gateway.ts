/** A gateway in the server's own thread. A server that has gateway threads does not load it. */
import { createGateway } from './gateway/index.ts';
import type { GatewayOptions, LocalGateway } from './gateway/index.ts';
import type { Gateway, Server } from './server/index.ts';

export const localGateway = (server: Server, options: Omit<GatewayOptions, 'port'>): LocalGateway => {
  // Server and gateway need each other. The server gets this object, which forwards to the gateway that is made next.
  const forward: Gateway = {
    deliver: (events) => gateway.deliver(events),
    get connections() {
      return gateway.connections;
    },
  };
  const gateway: LocalGateway = createGateway({ ...options, port: server.attachGateway(forward) });
  return gateway;
};
