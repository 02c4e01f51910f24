/** Parses the arguments that Bolt passes to `ssh-command` and `copy-command`. */
import { UsageError } from '../command/exit-codes.ts';
import { unescaped } from './lines.ts';

export interface Login {
  readonly node: string;
  /** Absent if Bolt logs in as root or names no user. The work then runs as the relay's own user. */
  readonly runAs?: string;
}

export type Request =
  | { readonly kind: 'line'; readonly line: string }
  | { readonly kind: 'upload' | 'download'; readonly source: string; readonly destination: string };

/** The long options that the inventory puts in these commands. The short options that Bolt adds for ssh are ignored. */
export interface CallOptions {
  readonly profile?: string;
  readonly tokenFile?: string;
  readonly key?: string;
}

export interface Call {
  readonly options: CallOptions;
  readonly login: Login;
  readonly request: Request;
}

const optionNames = new Map<string, keyof CallOptions>([
  ['--profile', 'profile'],
  ['--token-file', 'tokenFile'],
  ['--key', 'key'],
]);

const optionsIn = (args: readonly string[]): CallOptions => {
  const options: { -readonly [name in keyof CallOptions]: string } = {};
  for (const [index, word] of args.entries()) {
    if (!word.startsWith('--') || word === '--copy') continue;
    const name = optionNames.get(word);
    const value = args[index + 1];
    if (name === undefined || value === undefined)
      throw new UsageError(
        `futurestore-ssh accepts only ${[...optionNames.keys()].join(', ')}, each followed by a file: correct ssh-command and copy-command in the inventory`,
      );
    options[name] = value;
  }
  return options;
};

const loginOf = (userAtHost: string): Login => {
  const at = userAtHost.lastIndexOf('@');
  const user = at < 0 ? '' : userAtHost.slice(0, at);
  const node = userAtHost.slice(at + 1);
  return user === '' || user === 'root' ? { node } : { node, runAs: user };
};

/** Parses `USER@NODE:PATH`, where the path is escaped for a shell. Undefined for any other form. */
const parseRemotePath = (word: string): { readonly login: Login; readonly path: string } | undefined => {
  const [, userAtHost, path = ''] = /^([^/:]*@[^/:@]+):(.*)$/s.exec(word) ?? [];
  return userAtHost === undefined ? undefined : { login: loginOf(userAtHost), path: unescaped(path) };
};

const unexpectedArguments = (): UsageError =>
  new UsageError('these are not the arguments that Bolt passes: run futurestore bolt setup');

/** As for ssh: `OPTIONS… USER@NODE -- SHELL_LINE`. */
const parseShellCall = (args: readonly string[]): Call => {
  const [userAtHost = '', separator, line] = args.slice(-3);
  if (separator !== '--' || line === undefined) throw unexpectedArguments();
  return {
    options: optionsIn(args.slice(0, -3)),
    login: loginOf(userAtHost),
    request: { kind: 'line', line },
  };
};

/** As for scp: `--copy OPTIONS… SOURCE DESTINATION`, where one of the two paths is remote. */
const parseCopyCall = (args: readonly string[]): Call => {
  const optionArgs = args.slice(0, -2);
  const [source = '', destination = ''] = args.slice(-2);
  // Test the destination first. A local source can look like a remote path, but a local destination is absolute, so it cannot.
  const remoteDestination = parseRemotePath(destination);
  if (remoteDestination !== undefined)
    return {
      options: optionsIn(optionArgs),
      login: remoteDestination.login,
      request: { kind: 'upload', source, destination: remoteDestination.path },
    };
  const remoteSource = parseRemotePath(source);
  if (remoteSource === undefined) throw unexpectedArguments();
  return {
    options: optionsIn(optionArgs),
    login: remoteSource.login,
    request: { kind: 'download', source: remoteSource.path, destination },
  };
};

export const parseCall = (args: readonly string[]): Call =>
  args[0] === '--copy' ? parseCopyCall(args) : parseShellCall(args);
