/**
 * A fast path for `futurestore get KEY` and `await KEY`, which scripts call repeatedly. Loading the program and the client
 * library takes several times as long as the request, so this needs neither. Anything unusual falls back to them: other
 * options, a profile with more settings, a key without a value, or a server that does not respond.
 */
import { cacheNotice } from '../command/cache-notice.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { readFromRelay, type QuickAnswer, type ReadRequest } from './quick-read-relay.ts';
import { quickRoute, type ProfileEnvironment } from './quick-route.ts';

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

const fetchValue = async (
  { profile, ...readRequest }: QuickRequest,
  environment: ProfileEnvironment,
): Promise<QuickAnswer | undefined> => {
  const route = quickRoute(profile, environment);
  if (route === undefined) return undefined;
  if (route.kind === 'relay') return readFromRelay(route.socket, readRequest);
  const value = await (await import('./quick-server.ts')).readFromServer(route, readRequest);
  return value && { value };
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
