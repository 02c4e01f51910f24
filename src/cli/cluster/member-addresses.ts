/** Chooses a new server's addresses: those that the user specifies, else those of the replaced server, else free ones. */
import type { Member } from '../../protocol/index.ts';
import { formatHostAndPort, parseHostAndPort } from '../../protocol/index.ts';
import { portStride } from './cluster-directory.ts';
import { UsageError } from '../command/exit-codes.ts';

export interface ServerAddresses {
  readonly host: string;
  /** host:port */
  readonly peersAddress: string;
  /** wss://host:port */
  readonly agentsUrl: string;
  readonly agentsPort: number;
  readonly peersPort: number;
  readonly adminPort: number;
}

export interface AddressRequest {
  readonly host?: string;
  /** The agent port. */
  readonly port?: number;
  /** The member that the new server replaces; or the server itself, if an earlier command has already added it. */
  readonly takenOver?: Member;
}

// As in `futurestore init`, a server's other two ports follow from its agent port.
const defaultPeersPortOf = (agentsPort: number): number => agentsPort + portStride;
const adminPortOf = (agentsPort: number): number => agentsPort + 2 * portStride;

const agentsAddressOf = ({ agentsUrl }: Member) => parseHostAndPort(agentsUrl.replace(/^wss:\/\//, ''));
const peersAddressOf = ({ peersAddress }: Member) => parseHostAndPort(peersAddress);

export const isLoopback = (host: string): boolean => /^(127\.[0-9.]+|::1|localhost)$/.test(host);

const addressesAt = (
  host: string,
  agentsPort: number,
  peersPort = defaultPeersPortOf(agentsPort),
): ServerAddresses => ({
  host,
  peersAddress: formatHostAndPort({ host, port: peersPort }),
  agentsUrl: `wss://${formatHostAndPort({ host, port: agentsPort })}`,
  agentsPort,
  peersPort,
  adminPort: adminPortOf(agentsPort),
});

/** If all servers are on this machine, the new one is, too. Otherwise only the user knows its host. */
const defaultHost = (members: readonly Member[]): string => {
  const hosts = members.map((member) => peersAddressOf(member)?.host ?? '');
  const [first] = hosts;
  if (first !== undefined && hosts.every(isLoopback)) return first;
  throw new UsageError(
    `--host is required: the servers are on ${[...new Set(hosts)].join(', ')}; specify the host of the new server`,
  );
};

/** Searches upwards from the lowest agent port in use, until no member on any host uses one of the new server's three ports. */
const freeAgentsPort = (members: readonly Member[]): number => {
  const taken = new Set<number>();
  for (const member of members) {
    const agents = agentsAddressOf(member)?.port;
    const peers = peersAddressOf(member)?.port;
    if (agents !== undefined) taken.add(agents).add(adminPortOf(agents));
    if (peers !== undefined) taken.add(peers);
  }
  const isFree = (agentsPort: number): boolean =>
    [agentsPort, defaultPeersPortOf(agentsPort), adminPortOf(agentsPort)].every(
      (needed) => !taken.has(needed),
    );
  const agentsPorts = members
    .map((member) => agentsAddressOf(member)?.port)
    .filter((reported) => reported !== undefined);
  if (agentsPorts.length === 0)
    throw new UsageError('--port is required, because no server has reported its own port');
  let port = Math.min(...agentsPorts);
  while (!isFree(port)) port += 1;
  return port;
};

/** Throws UsageError if --host or --port is required. */
export const addressesFor = (members: readonly Member[], request: AddressRequest): ServerAddresses => {
  const { takenOver } = request;
  const previousAddress = takenOver === undefined ? undefined : agentsAddressOf(takenOver);
  const host = request.host ?? previousAddress?.host ?? defaultHost(members);
  if (request.port !== undefined) return addressesAt(host, request.port);
  if (takenOver !== undefined && previousAddress !== undefined) {
    const stillOccupiesPorts = takenOver.reachable && host === previousAddress.host;
    if (!stillOccupiesPorts) return addressesAt(host, previousAddress.port, peersAddressOf(takenOver)?.port);
  }
  return addressesAt(host, freeAgentsPort(members));
};
