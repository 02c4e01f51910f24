/** `futurestore/testing`: the cluster of `futurestore dev`, on free ports and in a temporary directory, for the tests of programs. */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parse, stringify } from 'yaml';
import { readTextFile } from '../lib/text/index.ts';
import { checkArguments, connectWithProfile, is } from '../client/index.ts';
import { isObject } from '../lib/values/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import { administratorName, roleRules, type PolicyDocument } from '../protocol/scopes/index.ts';
import { readCheckedPolicies } from './daemons/policy-file-checks.ts';
import { initCluster, issueAgentCertificate, portStride, serversMax } from './cluster/cluster-directory.ts';
import { launchWithNodeOptions, thisMachine } from './cluster/dev-machine.ts';
import { launchServer, readServers, whenReady } from './cluster/dev.ts';

export interface TestClusterOptions {
  /** 1 to 9. Default 1. */
  readonly servers?: number;
  /** Each name gets a certificate of the realm `agents`. The identity `admin` always exists. */
  readonly identities?: readonly string[];
  /** A policy document, as data or as YAML text. Its sections replace those that `futurestore init` writes. */
  readonly policy?: Partial<PolicyDocument> | string;
}

export interface TestCluster extends AsyncDisposable {
  /** The path of an identity's profile, for `connectWithProfile` or `--profile`. */
  profile(identity: string): string;
  /** Stops the servers and deletes all files. Close your clients first, or they keep trying to reconnect. */
  stop(): Promise<void>;
}

type Cleanup = () => Promise<void>;

const host = '127.0.0.1';
const portsPerCluster = 3 * portStride;

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

/** A shell deletes the directory when its input closes, which happens even if this process is killed. The servers then stop by themselves. */
const temporaryDirectory = async (cleanups: Cleanup[]): Promise<string> => {
  const directory = resolve(mkdtempSync(join(tmpdir(), 'futurestore-test-')));
  cleanups.push(async () => rmSync(directory, { recursive: true, force: true }));
  // The first attempt can fail while a stopping server still creates files.
  const script = 'read -r _; rm -rf "$0" || { sleep 10; rm -rf "$0"; }';
  const shell = spawn('/bin/sh', ['-c', script, directory], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const exited = new Promise((done) => shell.once('exit', done));
  await once(shell, 'spawn');
  cleanups.push(async () => {
    shell.stdin.end();
    await exited;
  });
  return directory;
};

/** Listening on the last port of a range, which no server uses, reserves the range against tests that run in parallel. */
const reserveBasePort = async (cleanups: Cleanup[]): Promise<number> => {
  for (let attempt = 0; attempt < 100; attempt += 1) {
    // Below the ports that Linux gives to outgoing connections.
    const base = 12_000 + portsPerCluster * randomInt(600);
    const lock = createServer((socket) => socket.destroy());
    try {
      await once(lock.listen({ host, port: base + portsPerCluster - 1, exclusive: true }), 'listening');
    } catch {
      continue;
    }
    cleanups.push(() => new Promise((done) => lock.close(() => done())));
    const ports = Array.from({ length: portsPerCluster - 1 }, (_, index) => base + index);
    if ((await Promise.all(ports.map((port) => thisMachine.isFree({ host, port })))).every(Boolean))
      return base;
  }
  throw new FuturestoreError(
    'UNAVAILABLE',
    `${host} has no free range of ports from 12000 to 29999: stop other test clusters`,
  );
};

const writePolicy = (file: string, policy: Partial<PolicyDocument> | string): void => {
  const sections: unknown = typeof policy === 'string' ? parse(policy) : policy;
  if (!isObject(sections))
    throw invalid("policy is not a policy document: pass a file's content, not its path");
  const defaults = parse(readTextFile(file)) as PolicyDocument;
  writeFileSync(file, stringify({ ...defaults, ...sections }));
  const { realms, policies, bindings } = readCheckedPolicies(file).document;
  const withAdministrator: PolicyDocument = {
    realms: { ...defaults.realms, ...realms },
    policies: { ...policies, 'test-admin': roleRules.admin },
    bindings: [...bindings, { realm: 'agents', principal: administratorName, policies: ['test-admin'] }],
  };
  writeFileSync(file, stringify(withAdministrator));
};

const startServers = async (directory: string, adminProfile: string, cleanups: Cleanup[]): Promise<void> => {
  // A test runner's options and variables, such as loaders and coverage, are not meant for the servers.
  const machine = { ...thisMachine, launch: launchWithNodeOptions([]) };
  const running = readServers(directory).map((server) => launchServer({ variables: {} }, machine, server));
  cleanups.push(async () => {
    for (const server of running) server.process.signal('SIGKILL');
    await Promise.all(running.map((server) => server.process.ended));
  });
  const environment = {
    now: () => performance.now(),
    connect: async (file: string) => connectWithProfile(file),
  };
  await whenReady(environment, machine, running, adminProfile, new AbortController().signal);
};

const signature = {
  options: is.options<TestClusterOptions>({
    servers: is.anything,
    identities: is.optional(is.strings),
    policy: is.anything,
  }),
};

/** Resolves when the cluster has a leader. A start that fails leaves nothing behind. */
export const startCluster = async (options: TestClusterOptions = {}): Promise<TestCluster> => {
  checkArguments('startCluster', signature, [options]);
  const { servers = 1, identities = [], policy } = options;
  if (!Number.isInteger(servers) || servers < 1 || servers > serversMax)
    throw invalid(`servers is ${servers}: use a whole number from 1 to ${serversMax}`);
  const cleanups: Cleanup[] = [];
  const cleanUp = async (): Promise<void> => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  };
  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> => (stopped ??= cleanUp());
  try {
    const directory = await temporaryDirectory(cleanups);
    const basePort = await reserveBasePort(cleanups);
    const nowMs = Date.now();
    const { adminProfile } = await initCluster({ directory, servers, hosts: [], basePort, nowMs });
    if (policy !== undefined) writePolicy(join(directory, 'policy.yaml'), policy);
    const profiles = new Map<string, string>([[administratorName, adminProfile]]);
    for (const name of identities)
      if (!profiles.has(name))
        profiles.set(name, (await issueAgentCertificate({ directory, name, reissue: false, nowMs })).profile);
    await startServers(directory, adminProfile, cleanups);
    const profile = (identity: string): string => {
      const file = profiles.get(identity);
      if (file === undefined) throw invalid(`the cluster has no identity ${identity}: add it to identities`);
      return file;
    };
    return { profile, stop, [Symbol.asyncDispose]: stop };
  } catch (error) {
    await stop();
    throw error;
  }
};
