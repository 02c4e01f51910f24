import { startServer, type DashboardServer } from '../server.ts';
import { NetGameSource, type NetGameOptions } from './source.ts';

/** Serves a net's token game on a free local port. Throws a NetError if the net or the trace is invalid. */
export const openNetGame = (options: NetGameOptions): Promise<DashboardServer> =>
  startServer({
    source: new NetGameSource(options),
    port: 0,
    page: 'net.html',
    restart: () => 'futurestore net simulate FILE --browser',
    advice: 'Restart futurestore net simulate to get a new link.',
  });
