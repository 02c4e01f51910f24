/** `futurestore bolt serve`: holds the connection to the cluster and the staged files for one Bolt process, and exits with it. */
import { lstatSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import process from 'node:process';
import { planTexts, type Notice } from '../../orchestration/operations/index.ts';
import { timeoutOf } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { locateProfile } from '../command/profile-location.ts';
import { serveCalls } from './call-server.ts';
import type { CallHandler } from './call-server.ts';
import { parseCall } from './calls.ts';
import type { CallOptions } from './calls.ts';
import { nodeAccess } from './node-access.ts';
import { BoltSession } from './session.ts';

/** Bolt runs our `futurestore-ssh` in place of ssh. That program starts this process, and passes it the listening socket. */
const listenerFd = 3;
const watchIntervalMs = 200;
/** Matches `futurestore-bolt-UID-PID`, and captures PID, which is Bolt's process ID. */
const stateDirectoryPattern = /^futurestore-bolt-\d+-(\d+)$/;

/** Whether this user has a process with this ID. If another user has one, Bolt has exited and its ID was reused. */
const isRunning = (pid: number): boolean => {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
};

/** Removes this user's state directories whose Bolt process has exited. They remain if `bolt serve` is killed. */
const removeAbandoned = (base: string): void => {
  for (const name of readdirSync(base)) {
    const pid = stateDirectoryPattern.exec(name)?.[1];
    if (pid === undefined || isRunning(Number(pid))) continue;
    const path = join(base, name);
    if (lstatSync(path, { throwIfNoEntry: false })?.uid === process.getuid?.())
      rmSync(path, { recursive: true, force: true });
  }
};

export const serveBolt = async (
  environment: CommandEnvironment,
  stateDirectory: string,
  boltPid: string,
): Promise<void> => {
  if (stateDirectoryPattern.exec(basename(stateDirectory))?.[1] !== boltPid)
    throw new UsageError('bolt serve is started by futurestore-ssh: run futurestore bolt setup instead');
  const timeoutMs = await timeoutOf({});
  const session = new BoltSession(stateDirectory, environment.workingDirectory);
  // The groups of an inventory can use different clusters.
  const clients = new Map<string, Promise<CommandClient>>();
  const clientFor = ({ profile, tokenFile }: CallOptions): Promise<CommandClient> => {
    const key = JSON.stringify([profile, tokenFile]);
    const client = clients.get(key) ?? environment.connect(locateProfile(profile, environment), tokenFile);
    clients.set(key, client);
    return client;
  };
  const handle: CallHandler = async (args, streams) => {
    const { options, login, request } = parseCall(args);
    let signer;
    if (options.key !== undefined) {
      const { signerOf } = await import('../runs/order-commands.ts');
      signer = await signerOf(environment, { key: options.key });
    }
    const context = {
      client: await clientFor(options),
      timeoutMs,
      // Bolt's calls read no plan files.
      source: planTexts({}),
      now: () => environment.now(),
      // As with ssh, warnings go to the call's standard error.
      notify: ({ kind, text }: Notice) => {
        if (kind !== 'progress') streams.stderr(Buffer.from(`futurestore: ${text}\n`)).catch(() => undefined);
      },
    };
    const access = nodeAccess(context, login, signer, (ms) => environment.pause(ms));
    return session.handle(login, request, access, streams);
  };

  const stop = new AbortController();
  environment.interruption().addEventListener('abort', () => stop.abort());
  const boltExitTimer = setInterval(() => {
    if (!isRunning(Number(boltPid))) stop.abort();
  }, watchIntervalMs);
  try {
    removeAbandoned(dirname(stateDirectory));
    await serveCalls(createServer().listen({ fd: listenerFd }), handle, stop.signal);
  } finally {
    clearInterval(boltExitTimer);
    rmSync(stateDirectory, { recursive: true, force: true });
    await Promise.allSettled([...clients.values()].map(async (client) => (await client).close()));
  }
};
