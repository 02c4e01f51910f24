/**
 * A fast path for `futurestore get KEY` and `await KEY`, which scripts call repeatedly. Loading the program and the client
 * library takes several times as long as the request, so this needs neither. Anything unusual falls back to them: other
 * options, a profile with more settings, a key without a value, or a server that does not respond.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { cacheNotice } from '../command/cache-notice.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import {
  administratorsProfile,
  namedProfile,
  socketVariable,
  firstDefaultProfile,
} from '../command/profile-places.ts';
import { readFromRelay, type QuickAnswer, type ReadRequest } from './quick-read-relay.ts';

type ProfileEnvironment = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

interface QuickRequest extends ReadRequest {
  readonly profile: string | undefined;
}

const plainKey = /^\w[\w./-]*$/;

/** Parses `get KEY` or `await KEY`, with an optional `--profile FILE`. Undefined for any other command line. */
const parseCommandLine = (commandLine: readonly string[]): QuickRequest | undefined => {
  const [verb, ...words] = commandLine;
  if (verb !== 'get' && verb !== 'await') return undefined;
  let profile: string | undefined;
  const optionIndex = words.indexOf('--profile');
  if (optionIndex >= 0) {
    profile = words[optionIndex + 1];
    if (profile === undefined) return undefined;
    words.splice(optionIndex, 2);
  }
  const [key = ''] = words;
  return words.length === 1 && plainKey.test(key) ? { verb, key, profile } : undefined;
};

/** Such as `  - wss://server1:7421`. */
const endpointLine = /^ {2}- (wss:\/\/[\w.:[\]-]+)$/;
/** Such as `cert: admin.pem`. */
const pathLine = /^(ca|cert|key|relay): ([\w./-]*[a-z])$/;
/** A comment, the heading `endpoints:`, or an empty line. */
const ignoredLine = /^(?:#.*|endpoints:|)$/;

interface SimpleProfile {
  readonly endpoints: readonly string[];
  /** Absolute paths, by the name of their setting. */
  readonly paths: ReadonlyMap<string, string>;
  readonly hasUnknownLines: boolean;
}

/** Reads the simple profiles that `init`, `cert` and the packages write, without a YAML library. Undefined if a path is set twice. */
const readSimpleProfile = (file: string): SimpleProfile | undefined => {
  const endpoints: string[] = [];
  const paths = new Map<string, string>();
  let hasUnknownLines = false;
  for (const line of readFileSync(file, 'utf8').split('\n')) {
    if (ignoredLine.test(line)) continue;
    const [, endpoint] = endpointLine.exec(line) ?? [];
    const [, setting, path] = pathLine.exec(line) ?? [];
    if (endpoint !== undefined) {
      endpoints.push(endpoint);
    } else if (setting !== undefined && path !== undefined) {
      if (paths.has(setting)) return undefined;
      paths.set(setting, resolve(dirname(file), path));
    } else {
      hasUnknownLines = true;
    }
  }
  return { endpoints, paths, hasUnknownLines };
};

type Reader = (readRequest: ReadRequest) => Promise<QuickAnswer | undefined>;

const tlsSettings = ['ca', 'cert', 'key'];

/** A function that reads from the profile's relay, or else from one of its servers. Undefined if the profile needs the full program. */
const readerForProfile = (file: string): Reader | undefined => {
  const profile = readSimpleProfile(file);
  if (profile === undefined) return undefined;
  const { endpoints, paths, hasUnknownLines } = profile;
  // With a relay, no other setting is needed, so unknown lines do not matter.
  const relaySocket = paths.get('relay');
  if (relaySocket !== undefined) return (readRequest) => readFromRelay(relaySocket, readRequest);

  const endpoint = endpoints[Math.floor(Math.random() * endpoints.length)];
  const hasTlsFiles = tlsSettings.every((setting) => paths.has(setting));
  if (hasUnknownLines || endpoint === undefined || !hasTlsFiles) return undefined;
  const [ca, cert, key] = tlsSettings.map((setting) => readFileSync(paths.get(setting) ?? ''));
  return async (readRequest) => {
    const { readFromServer } = await import('./quick-read-server.ts');
    const value = await readFromServer(endpoint, { ca, cert, key }, readRequest);
    return value && { value };
  };
};

const fetchValue = async (
  { profile, ...readRequest }: QuickRequest,
  environment: ProfileEnvironment,
): Promise<QuickAnswer | undefined> => {
  const socket = environment.variables[socketVariable];
  if (profile === undefined && socket)
    return readFromRelay(resolve(environment.workingDirectory, socket), readRequest);
  const file =
    namedProfile(profile, environment) ??
    firstDefaultProfile(administratorsProfile(environment), environment);
  return file === undefined ? undefined : readerForProfile(file)?.(readRequest);
};

/** Prints the value. Returns false, having printed nothing, if the full program must handle the command. */
export const quickRead = async (
  commandLine: readonly string[],
  environment: ProfileEnvironment & Pick<CommandEnvironment, 'stdout' | 'stderr'>,
): Promise<boolean> => {
  const request = parseCommandLine(commandLine);
  if (request === undefined) return false;
  // Errors are left to the full program, which repeats the request.
  const answer = await fetchValue(request, environment).catch(() => undefined);
  if (answer === undefined) return false;
  const { stdout, stderr } = environment;
  if (answer.isFromCache === true) stderr.write(`futurestore: ${cacheNotice([request.key])}\n`);
  stdout.write(answer.value);
  if (stdout.isTTY === true) stdout.write('\n');
  return true;
};
