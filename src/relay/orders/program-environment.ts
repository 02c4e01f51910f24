/** The environment variables of the programs that orders start: like those of a login, not those of the relay's service. */
import { readFileSync } from 'node:fs';
import { userInfo } from 'node:os';

type Variables = Readonly<Record<string, string | undefined>>;

/** What systemd passes to the relay alone, and the parameters (`PT_…`) of a task that has started the relay. */
const relayOnlyVariables = /^(?:(?:RUNTIME|STATE|CREDENTIALS)_DIRECTORY|NOTIFY_SOCKET|WATCHDOG_\w+|PT_\w+)$/;

const loginVariables = (): Variables => {
  try {
    const { username, homedir, shell } = userInfo();
    return { HOME: homedir, USER: username, LOGNAME: username, SHELL: shell ?? '/bin/sh' };
  } catch {
    // In a container, the user may be missing in /etc/passwd.
    return { HOME: '/' };
  }
};

/** The relay's own variables, plus the login variables that it lacks: systemd sets no HOME for a service without `User=`. */
export const programEnvironment = (relayVariables: Variables): Variables => {
  const defaults = loginVariables();
  const kept = Object.entries(relayVariables).filter(([name, value]) => {
    if (relayOnlyVariables.test(name)) return false;
    const isEmptyLoginVariable = value === '' && name in defaults;
    return !isEmptyLoginVariable;
  });
  return { ...defaults, ...Object.fromEntries(kept) };
};

const byteOrderMark = /^\uFEFF/;
const comments = /#.*/g;
const lineContinuations = /\\\r?\n/g;
/** `NAME=value` or `export NAME=value`. A variable cannot contain a NUL. */
const assignment = /^[ \t]*(?:export )?(\w+)=([^\0]*)$/;
/** A value in quotes. The closing quote may be missing. */
const quotedValue = /^["'](.*?)["']?$/;

/** Parses /etc/environment as pam_env does. Unlike in a shell, nothing is expanded, and `#` starts a comment even inside quotes. */
export const parseEnvironmentFile = (text: string): Variables => {
  const lines = text
    .replace(byteOrderMark, '')
    .replaceAll(comments, '')
    .replaceAll(lineContinuations, '')
    .split(/\r?\n/);
  const variables = new Map<string, string>();
  for (const line of lines) {
    const [, name, value = ''] = assignment.exec(line) ?? [];
    if (name !== undefined) variables.set(name, value.replace(quotedValue, '$1'));
  }
  return Object.fromEntries(variables);
};

/** The variables of /etc/environment, such as the site's proxy. As for an SSH login, a file that cannot be read sets nothing. */
export const siteEnvironment = (): Variables => {
  try {
    return parseEnvironmentFile(readFileSync('/etc/environment', 'utf8'));
  } catch {
    return {};
  }
};

const systemDirectory = /^(?:\/usr(?:\/local)?)?\/s?bin$/;

/**
 * The PATH of a command, script or task: that of a login, and then the rest of the relay's. Directories that the relay has ahead of the
 * system's stay first, because they were put there to replace programs.
 */
export const programPath = (relayPath: string, sitePath = siteEnvironment()['PATH']): string => {
  if (sitePath === undefined) return relayPath;
  const own = relayPath.split(':');
  const firstOfSystem = own.findIndex((directory) => systemDirectory.test(directory));
  const overrides = firstOfSystem === -1 ? own : own.slice(0, firstOfSystem);
  // The file expands nothing, so `$PATH` there is no directory.
  const site = sitePath.split(':').filter((directory) => directory.startsWith('/'));
  return [...new Set([...overrides, ...site, ...own])].join(':');
};

const proxyVariable = /^(?:https?|all)_proxy$/i;
const loopbackHosts = ['localhost', '127.0.0.1', '::1'];

/**
 * The variables that keep requests for the node itself away from a proxy, whose answer would pass a health check. Empty without a
 * proxy, or if the order has its own exceptions.
 */
export const proxyExceptions = (inherited: Variables, ofOrder: Variables): Variables => {
  const hasProxy = Object.entries(inherited).some(
    ([name, value]) => proxyVariable.test(name) && value !== '',
  );
  if (!hasProxy || 'no_proxy' in ofOrder || 'NO_PROXY' in ofOrder) return {};
  const withLoopback = (...lists: readonly (string | undefined)[]): string => {
    const list = lists.find((one) => one !== undefined && one !== '');
    // `*` means all hosts only if it stands alone.
    if (list === '*') return list;
    return [...new Set([...(list?.split(',') ?? []), ...loopbackHosts])].join(',');
  };
  // Programs differ in which spelling they read first.
  const { no_proxy: lower, NO_PROXY: upper } = inherited;
  return { no_proxy: withLoopback(lower, upper), NO_PROXY: withLoopback(upper, lower) };
};
