/**
 * etcd, from Debian's package `etcd-server`: three durable members with default settings (heartbeat 100 ms and election timeout
 * 1 s, as in Futurestore). Clients of Futurestore have certificates. Clients of etcd mostly have none, because h2load does not
 * support them, which favours etcd.
 *
 * With TLS, etcd passes gRPC through Go's HTTP server unless HTTP has its own port. That is much slower, and etcd logs that it
 * is "not recommended for production". An etcd without that option, such as Debian 12's, gets a labelled column and no ratios.
 */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Credentials } from '../../src/lib/issuing/index.ts';
import { AgentIssuer } from '../../test/agents/certificates.ts';
import { planAgents } from '../../test/agents/plan.ts';
import { eventually, freeBasePort } from '../../test/support/process-cluster.ts';
import { EtcdClient } from '../load/etcd-client.ts';
import { scopeOf } from '../load/fleet.ts';
import { makeCertificates, type CertificateFiles } from './certificates.ts';
import { endProgram, pidOf, startProgram, versionOf } from './programs.ts';
import type { RunningSystem, System } from './system.ts';

interface Layout {
  readonly directory: string;
  readonly port: number;
  /** Their indexes. */
  readonly members: readonly number[];
  readonly files: CertificateFiles | undefined;
  /** The file with the CAs of the clients; undefined if clients have no certificates. */
  readonly clientsCa: string | undefined;
}

const separatesHttp = versionOf('etcd', ['--help'], /(--listen-client-http-urls)/) !== undefined;

const startMember = ({ directory, port, members, files, clientsCa }: Layout, index: number): ChildProcess => {
  const scheme = files === undefined ? 'http' : 'https';
  const client = `${scheme}://127.0.0.1:${port + index}`;
  const peer = (at: number): string => `${scheme}://127.0.0.1:${port + 10 + at}`;
  const tls =
    files === undefined
      ? []
      : [
          `--cert-file=${files.cert}`,
          `--key-file=${files.key}`,
          `--peer-cert-file=${files.cert}`,
          `--peer-key-file=${files.key}`,
          `--peer-trusted-ca-file=${files.ca}`,
          '--peer-client-cert-auth',
          ...(clientsCa === undefined ? [] : [`--trusted-ca-file=${clientsCa}`, '--client-cert-auth']),
        ];
  return startProgram(
    'etcd',
    [
      `--name=m${index}`,
      `--data-dir=${join(directory, `m${index}`)}`,
      `--listen-client-urls=${client}`,
      ...(separatesHttp ? [`--listen-client-http-urls=${scheme}://127.0.0.1:${port + 20 + index}`] : []),
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer(index)}`,
      `--initial-advertise-peer-urls=${peer(index)}`,
      `--initial-cluster=${members.map((at) => `m${at}=${peer(at)}`).join(',')}`,
      '--initial-cluster-token=bench',
      '--initial-cluster-state=new',
      ...tls,
    ],
    join(directory, `m${index}.log`),
  );
};

export interface RunningEtcd extends RunningSystem {
  /** The CA of the members, in PEM; undefined without TLS. */
  readonly ca: string | undefined;
  /** The client of one member. */
  client(index: number): EtcdClient;
}

/** The certificates of clients that etcd knows by name. */
interface EtcdUsers {
  /** The CA that signs their certificates, in PEM. */
  readonly authority: string;
  /** The certificate that `client` uses. */
  readonly own: Credentials;
}

/** `users` needs TLS. */
const start = async (withTls: boolean, users?: EtcdUsers, members = [0, 1, 2]): Promise<RunningEtcd> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-etcd-'));
  const port = await freeBasePort();
  const files = withTls ? await makeCertificates(directory) : undefined;
  const ca = files === undefined ? undefined : readFileSync(files.ca, 'utf8');
  const clientsCa = users === undefined ? undefined : join(directory, 'clients.pem');
  // Each member also connects to itself as a client, with its server certificate, so its CA has to be accepted too.
  if (users !== undefined && clientsCa !== undefined) writeFileSync(clientsCa, `${ca}${users.authority}`);
  const layout = { directory, port, members, files, clientsCa };
  const children = members.map((index) => startMember(layout, index));
  const endpoints = members.map((index) => `${withTls ? 'https' : 'http'}://127.0.0.1:${port + index}`);
  const shown = users === undefined ? {} : { cert: users.own.certificate, key: users.own.privateKey };
  const tls = ca === undefined ? undefined : { ca, ...shown };
  const client = (index: number): EtcdClient => new EtcdClient(endpoints[index] ?? '', tls);
  const answers = async (index: number): Promise<boolean> => {
    const one = client(index);
    try {
      await one.range('bench/ready', { serializable: false });
      return true;
    } catch {
      return false;
    } finally {
      one.close();
    }
  };
  for (const index of members) await eventually(`etcd member ${index} answers`, () => answers(index));
  return {
    endpoints,
    ca,
    client,
    get pids() {
      return children.map(pidOf);
    },
    leader: async () => {
      for (const index of members) {
        const one = client(index);
        try {
          const { leader, member } = await one.status();
          if (leader === member) return index;
        } catch {
          // This member is down.
        } finally {
          one.close();
        }
      }
      throw new Error('no etcd member reports that it is the leader');
    },
    kill: async (index) => {
      const child = children[index];
      if (child !== undefined) await endProgram(child, 'SIGKILL');
    },
    restart: async (index) => {
      children[index] = startMember(layout, index);
      await eventually(`etcd member ${index} answers again`, () => answers(index));
    },
    stop: async () => {
      await Promise.all(children.map((child) => endProgram(child, 'SIGKILL')));
      rmSync(directory, { recursive: true, force: true });
    },
  };
};

const version = (): string | undefined => versionOf('etcd', ['--version'], /etcd Version: (\S+)/);

export const sharedPortName = 'etcd, shared port';

export const etcd: System<RunningEtcd> = {
  name: separatesHttp || version() === undefined ? 'etcd' : sharedPortName,
  version,
  start: () => start(true),
};

/** One member with TLS. */
export const startSingleEtcd = (): Promise<RunningEtcd> => start(true, undefined, [0]);

const usersAtOnce = 32;

/** Starts an etcd cluster with TLS, in which each agent is a user with its own scope. `authority` signs their certificates. */
export const startEtcdWithAgents = async (authority: Credentials, agents: number): Promise<RunningEtcd> => {
  const issuer = await AgentIssuer.of(authority);
  const own = await issuer.issue({ index: agents, name: 'root', role: 'root' });
  const system = await start(true, { authority: authority.certificate, own });
  const client = system.client(0);
  try {
    await client.addUser('root');
    const remaining = planAgents(0, agents).values();
    const addRemaining = async (): Promise<void> => {
      for (const plan of remaining) await client.addUser(plan.name, scopeOf(plan));
    };
    await Promise.all(Array.from({ length: usersAtOnce }, addRemaining));
    await client.enableAuth();
    return system;
  } catch (error) {
    await system.stop();
    throw error;
  } finally {
    client.close();
  }
};

export const etcdWithoutTls: System<RunningEtcd> = {
  name: 'etcd, no TLS',
  version,
  start: () => start(false),
};
