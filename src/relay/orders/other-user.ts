/** Starts a program as another user: with that user's groups and environment, and with a copy of its files that the user can read. */
import { spawnSync } from 'node:child_process';
import { chmodSync, chownSync, cpSync, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { mountsIn } from '../../lib/mounts/index.ts';
import { programEnvironment, proxyExceptions, siteEnvironment } from './program-environment.ts';
import { filesDirectoryName, orderMarkerVariable } from './task.ts';
import type { Command } from './task.ts';

interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
  readonly shell: string;
}

type Variables = Readonly<Record<string, string | undefined>>;

interface Invocation extends Pick<Command, 'program' | 'arguments'> {
  readonly environment: Variables;
  /** Absent: the relay's user. The program can open /dev/stdin and /dev/stderr only if they belong to this account. */
  readonly account?: Account;
}

interface Launch extends Invocation {
  /** Where the program's files are. */
  readonly files: string;
  /** Called when the program has exited. */
  readonly cleanUp: () => void;
}

/** Finds a system program without PATH, which an order can set. */
const systemProgram = (name: string): string => {
  const path = ['/usr/bin', '/bin'].map((directory) => join(directory, name)).find((one) => existsSync(one));
  if (path === undefined)
    throw new Error(`run_as needs the program ${name}, which is not installed on this node`);
  return path;
};

const lookUpTimeoutMs = 30_000;

/** For example `deploy:x:1001:1001:Deploy user:/home/deploy:/bin/bash`. */
const passwdEntry = /^(?<name>[^:]+):[^:]*:(?<uid>\d+):(?<gid>\d+):[^:]*:(?<home>[^:]*):(?<shell>.*)/;
/** For example `staff:x:50:alice,bob`. */
const groupEntry = /^[^:]+:[^:]*:(?<gid>\d+):/;

/** Looks up a user with getent, so that users of LDAP and other directories are found. */
export const accountOf = (user: string): Account => {
  const found = spawnSync(systemProgram('getent'), ['passwd', user], {
    encoding: 'utf8',
    timeout: lookUpTimeoutMs,
  });
  // getent exits with 2 if there is no such entry.
  if (found.status === 2) throw new Error(`this node has no user ${user}`);
  const entry = found.status === 0 ? passwdEntry.exec(found.stdout) : undefined;
  const { name, uid, gid, home = '', shell = '' } = entry?.groups ?? {};
  if (name === undefined)
    throw new Error(`the user ${user} could not be looked up: try getent passwd ${user} on the node`);
  return { name, uid: Number(uid), gid: Number(gid), home, shell: shell === '' ? '/bin/sh' : shell };
};

/** `owner`: USER or USER:GROUP. The default is the user's primary group. */
export const ownerOf = (owner: string): Pick<Account, 'uid' | 'gid'> => {
  const [user = '', group] = owner.split(':');
  const account = accountOf(user);
  if (group === undefined) return account;
  const found = spawnSync(systemProgram('getent'), ['group', group], {
    encoding: 'utf8',
    timeout: lookUpTimeoutMs,
  });
  const entry = found.status === 0 ? groupEntry.exec(found.stdout) : undefined;
  const { gid } = entry?.groups ?? {};
  if (gid === undefined)
    throw new Error(`the group ${group} was not found: try getent group ${group} on the node`);
  return { uid: account.uid, gid: Number(gid) };
};

/** Runs `work` with the account's effective ids. That affects the whole process, so only an order's own process may call it. */
export const asUser = async <T>(account: Account | undefined, work: () => Promise<T>): Promise<T> => {
  if (account === undefined || account.uid === process.geteuid?.()) return work();
  const previousGroups = process.getgroups?.() ?? [];
  const previousGid = process.getegid?.() ?? 0;
  const { stdout } = spawnSync(systemProgram('id'), ['-G', account.name], {
    encoding: 'utf8',
    timeout: lookUpTimeoutMs,
  });
  process.setgroups?.(stdout.match(/\d+/g)?.map(Number) ?? []);
  process.setegid?.(account.gid);
  process.seteuid?.(account.uid);
  try {
    return await work();
  } finally {
    // Only root can change its ids, so the previous user was root.
    process.seteuid?.(0);
    process.setegid?.(previousGid);
    process.setgroups?.(previousGroups);
  }
};

/** The variables that another user's program inherits. The rest of the relay's environment may hold secrets. */
const inheritedVariables = /^(?:LANG|LANGUAGE|LC_\w+|TZ)$/;

/** Copies the files into `directory`, and gives them to the user. The directory stays the relay's, and is made accessible last. */
const copyFiles = (from: string, directory: string, { uid, gid }: Account): void => {
  const files = join(directory, filesDirectoryName);
  cpSync(from, files, { recursive: true });
  for (const name of ['.', ...readdirSync(files, { recursive: true, encoding: 'utf8' })]) {
    const path = join(files, name);
    if (statSync(path).isDirectory()) chmodSync(path, 0o755);
    chownSync(path, uid, gid);
  }
  chmodSync(directory, 0o711);
};

/** Creates `directory` with a copy of the files for the user. Returns the function that removes it. */
const createTemporaryCopy = (files: string, directory: string, account: Account): (() => void) => {
  // This fails if another user has already created the directory.
  mkdirSync(directory, { mode: 0o700 });
  // Unlike `rmSync`, rm cannot be led elsewhere by a user who replaces a directory with a link meanwhile.
  const remove = (): void => {
    // rm would also delete the files of a share that the program has left mounted there.
    if (mountsIn(directory).length === 0)
      spawnSync(systemProgram('rm'), ['-rf', '--', directory], { stdio: 'ignore' });
  };
  try {
    copyFiles(files, directory, account);
  } catch (error) {
    remove();
    throw error;
  }
  return remove;
};

/** Adds the order's own variables, which take precedence. */
const environmentOf = ({ environment, tells }: Command, inherited: Variables): Variables => ({
  ...inherited,
  ...(tells !== undefined && proxyExceptions(inherited, environment)),
  ...environment,
});

const relayUserInvocation = (command: Command, siteVariables: Variables): Invocation => ({
  program: command.program,
  arguments: command.arguments,
  environment: environmentOf(command, { ...siteVariables, ...programEnvironment(process.env) }),
});

/** Wraps the command in setpriv, because Node.js's own way to change the user drops the supplementary groups. */
const otherUserInvocation = (
  command: Command,
  siteVariables: Variables,
  account: Account,
  orderDirectory: string,
): Invocation => {
  const { name, uid, gid, home, shell } = account;
  if (process.getuid?.() !== 0)
    throw new Error(`the relay cannot run programs as ${name}, because it does not run as root`);
  const inherited = Object.entries(process.env).filter(([variable]) => inheritedVariables.test(variable));
  return {
    program: systemProgram('setpriv'),
    arguments: [
      `--reuid=${uid}`,
      `--regid=${gid}`,
      '--init-groups',
      '--',
      command.program,
      ...command.arguments,
    ],
    environment: environmentOf(command, {
      ...siteVariables,
      ...Object.fromEntries(inherited),
      // Identifies the program as part of this order.
      [orderMarkerVariable]: orderDirectory,
      HOME: home,
      USER: name,
      LOGNAME: name,
      SHELL: shell,
    }),
    account,
  };
};

const noCleanUp = (): void => undefined;

/**
 * Prepares the launch of an order's command. The script's or task's files, if any, are in `orderDirectory`. With `runAs`, they are
 * copied to `runAs.directory`. Throws if the program cannot run as that user.
 */
export const prepareLaunch = (command: Command, orderDirectory: string): Launch => {
  const { runAs } = command;
  const files = join(orderDirectory, filesDirectoryName);
  // Commands, scripts and tasks get the variables in /etc/environment. Puppet does not, because it must behave as it does as a service.
  const isCommandScriptOrTask = command.tells !== undefined;
  const siteVariables = isCommandScriptOrTask ? siteEnvironment() : {};
  if (runAs === undefined)
    return { ...relayUserInvocation(command, siteVariables), files, cleanUp: noCleanUp };

  const account = accountOf(runAs.user);
  const isRelayUser = account.uid === process.getuid?.();
  const invocation = isRelayUser
    ? relayUserInvocation(command, siteVariables)
    : otherUserInvocation(command, siteVariables, account, orderDirectory);
  const cleanUp = existsSync(files) ? createTemporaryCopy(files, runAs.directory, account) : noCleanUp;
  return { ...invocation, files: join(runAs.directory, filesDirectoryName), cleanUp };
};
