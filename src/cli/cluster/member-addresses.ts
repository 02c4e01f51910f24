/** Chooses a new server's addresses: those that the user specifies, else those of the replaced server, else free ones. */
import type { Member } from '../../protocol/index.ts';
import { formatHostAndPort, parseHostAndPort } from '../../protocol/index.ts';
import { portStride } from './cluster-directory.ts';
import { UsageError } from '../command/exit-codes.ts';

/** The ports follow the scheme of `init`: for other servers 10 above the port for agents, for operators 20. */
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

export interface AddressWish {
  readonly host?: string;
  /** For agents. */
  readonly port?: number;
  /** The member that the new server replaces; or the server itself, if an earlier command has already added it. */
  readonly takenOver?: Member;
}

const agentsOf = ({ agentsUrl }: Member) => parseHostAndPort(agentsUrl.replace(/^wss:\/\//, ''));
const peersOf = ({ peersAddress }: Member) => parseHostAndPort(peersAddress);

export const isLoopback = (host: string): boolean => /^(127\.[0-9.]+|::1|localhost)$/.test(host);

const at = (host: string, agentsPort: number, peersPort = agentsPort + portStride): ServerAddresses => ({
  host,
  peersAddress: formatHostAndPort({ host, port: peersPort }),
  agentsUrl: `wss://${formatHostAndPort({ host, port: agentsPort })}`,
  agentsPort,
  peersPort,
  adminPort: agentsPort + 2 * portStride,
});

/** If all servers are on this machine, the new one is, too. Otherwise only the user knows its host. */
const hostBeside = (members: readonly Member[]): string => {
  const hosts = members.map((member) => peersOf(member)?.host ?? '');
  const [first] = hosts;
  if (first !== undefined && hosts.every(isLoopback)) return first;
  throw new UsageError(
    `--host is required: the servers are on ${[...new Set(hosts)].join(', ')}; specify the host of the new server`,
  );
};

/** The lowest port for agents that leaves all three ports free on every host, counted from the lowest in use. */
const freePort = (members: readonly Member[]): number => {
  const taken = new Set<number>();
  for (const member of members) {
    const agents = agentsOf(member)?.port;
    const peers = peersOf(member)?.port;
    if (agents !== undefined) taken.add(agents).add(agents + 2 * portStride);
    if (peers !== undefined) taken.add(peers);
  }
  const isFree = (port: number): boolean =>
    [0, 1, 2].every((offset) => !taken.has(port + offset * portStride));
  let port = Math.min(...members.map((member) => agentsOf(member)?.port ?? Infinity));
  if (port === Infinity)
    throw new UsageError('--port is required, because no server has reported its own port');
  while (!isFree(port)) port += 1;
  return port;
};

/** Throws UsageError if the user must give more. */
export const addressesFor = (members: readonly Member[], wish: AddressWish): ServerAddresses => {
  const { takenOver } = wish;
  const before = takenOver === undefined ? undefined : agentsOf(takenOver);
  const host = wish.host ?? before?.host ?? hostBeside(members);
  if (wish.port !== undefined) return at(host, wish.port);
  if (takenOver !== undefined && before !== undefined && (host !== before.host || !takenOver.reachable))
    return at(host, before.port, peersOf(takenOver)?.port);
  return at(host, freePort(members));
};
