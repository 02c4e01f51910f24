/** Checks the connections to the servers, and a server's own ports. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect as connectTcp } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Client } from '../../client/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { formatHostAndPort, type Welcome } from '../../protocol/index.ts';
import { dialEach } from '../command/single-server.ts';
import { hostOf } from '../configuration/check/host-names.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { checkOneCluster } from './one-cluster.ts';
import { failed, findingOfError, ok, unknown, type Finding } from './findings.ts';

export interface Connection {
  readonly client: Client;
  /** The server's greeting, with the cluster's id and this client's principal. */
  readonly server: Welcome;
  readonly timeoutMs: number;
}

export interface ConnectionAttempt {
  readonly findings: readonly Finding[];
  /** The connection to the first endpoint that accepted one. The caller closes it. */
  readonly connection?: Connection | undefined;
  /** The profile's endpoints. Absent if it cannot be read. */
  readonly endpoints?: readonly string[];
}

const connectionFailure = (
  endpoint: string,
  { message, code }: { readonly message: string; readonly code: string },
): Finding => {
  const problem = message.includes(endpoint) ? message : `${endpoint}: ${message}`;
  // Only UNAVAILABLE comes without advice of its own.
  if (code !== 'UNAVAILABLE') return failed(problem);
  return failed(`${problem}; check that this server is running, and that no firewall blocks its port`);
};

/** Connects to each endpoint of a profile separately, and keeps the first connection. */
export const dial = async (
  file: string,
  timeoutMs: number,
  givenTokenFile?: string,
): Promise<ConnectionAttempt> => {
  try {
    const results = await dialEach(file, givenTokenFile, {
      name: 'futurestore-doctor',
      connectTimeoutMs: timeoutMs,
    });
    const accepted = results.filter((result) => 'client' in result);
    const [first, ...others] = accepted;
    await Promise.all(others.map(({ client }) => client.close()));
    const findings = results.map((result) =>
      'error' in result
        ? connectionFailure(result.endpoint, result.error)
        : ok(`${result.endpoint} accepts ${result.server.principal}`),
    );
    const greetings = accepted.map(({ endpoint, server }) => ({ endpoint, welcome: server }));
    return {
      findings: [...findings, ...checkOneCluster(greetings)],
      connection: first && { client: first.client, server: first.server, timeoutMs },
      endpoints: results.map(({ endpoint }) => endpoint),
    };
  } catch (error) {
    return { findings: [unknown(`cannot connect: ${findingOfError(error).message}`)] };
  }
};

const reasonOf = (error: unknown): string => {
  const { code = errorMessage(error) } = error as NodeJS.ErrnoException;
  return code === 'ABORT_ERR' ? 'no response' : code;
};

/** A URL omits the default port of wss:. */
export const portOf = (url: string): number => Number(new URL(url).port || 443);

const checkPort = async (what: string, url: string, timeoutMs: number): Promise<Finding> => {
  const { host } = new URL(url);
  const socket = connectTcp(portOf(url), hostOf(url));
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(timeoutMs) });
    return ok(`${what}, ${host}, is open`);
  } catch (error) {
    return failed(
      `${what}, ${host}, is unreachable (${reasonOf(error)}): check that this server is running, and that no firewall blocks the port`,
    );
  } finally {
    socket.destroy();
  }
};

/** Prefers the cluster's list of members, because server.yaml may still have a removed one. */
export const checkServerPorts = async (
  { members, self }: ServerConfiguration,
  connection: Connection | undefined,
  timeoutMs: number,
): Promise<readonly Finding[]> => {
  const current = await connection?.client.members({ timeoutMs }).catch(() => undefined);
  const peers =
    current?.members ??
    members.map(({ name, peers: address }) => ({
      name: `${name} in server.yaml`,
      peersAddress: formatHostAndPort(address),
    }));
  return Promise.all([
    checkPort(`the client port of ${self.name}`, self.agents, timeoutMs),
    ...peers.map(({ name, peersAddress }) =>
      checkPort(`the peer port of ${name}`, `tcp://${peersAddress}`, timeoutMs),
    ),
  ]);
};

export const checkReadiness = async (
  { adminListen, self }: ServerConfiguration,
  timeoutMs: number,
): Promise<readonly Finding[]> => {
  if (adminListen.port === 0) return [unknown('admin.listen has no fixed port: set one')];
  const address = formatHostAndPort(adminListen);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(
        { ...adminListen, path: '/readyz', agent: false, signal: AbortSignal.timeout(timeoutMs) },
        resolve,
      ).on('error', reject);
    });
    const reasons = (await text(response)).trim().slice(0, 500).replaceAll('\n', '; ');
    if (response.statusCode === 200 && reasons === 'ok') return [ok(`${self.name} is ready`)];
    return [failed(`${self.name} is not ready (${reasons}): see journalctl -u futurestore-server`)];
  } catch (error) {
    return [
      failed(
        `${self.name} does not respond at ${address} (${reasonOf(error)}): see systemctl status futurestore-server`,
      ),
    ];
  }
};
