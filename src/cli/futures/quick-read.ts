/**
 * A fast path for `futurestore get KEY` and `await KEY`, which scripts call repeatedly. Loading the program and the client
 * library takes several times as long as the request, so this needs neither. Anything unusual falls back to them: other
 * options, a profile with more settings, a key without a value, or a server that does not respond.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { CommandEnvironment } from '../command/environment.ts';
import {
  administratorsProfile,
  namedProfile,
  socketVariable,
  usualProfile,
} from '../command/profile-places.ts';
import { askRelay, type Question } from './relay-question.ts';

type Place = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

interface Asked extends Question {
  readonly profile: string | undefined;
}

/** Undefined if the command line has more than a key and the profile. */
const askedIn = (commandLine: readonly string[]): Asked | undefined => {
  const [verb, ...rest] = commandLine;
  const at = rest.indexOf('--profile');
  const [option, profile] = at < 0 ? [] : rest.splice(at, 2);
  const [key = '', ...more] = rest;
  if ((verb !== 'get' && verb !== 'await') || more.length > 0 || !/^\w[\w./-]*$/.test(key)) return undefined;
  return option === undefined || profile !== undefined ? { verb, key, profile } : undefined;
};

type Ask = (question: Question) => Promise<Buffer | undefined>;

/** Knows the lines that `init`, `cert` and the packages write. Undefined if the profile needs more than that. */
const askerOf = (profile: string): Ask | undefined => {
  const endpoints: string[] = [];
  const files = new Map<string, string>();
  let isKnown = true;
  for (const line of readFileSync(profile, 'utf8').split('\n')) {
    const [, endpoint] = /^ {2}- (wss:\/\/[\w.:[\]-]+)$/.exec(line) ?? [];
    const [, name = '', file] = /^(ca|cert|key|relay): ([\w./-]*[a-z])$/.exec(line) ?? [];
    if (endpoint !== undefined) endpoints.push(endpoint);
    else if (files.has(name)) return undefined;
    else if (file !== undefined) files.set(name, resolve(dirname(profile), file));
    else isKnown &&= /^(?:#.*|endpoints:|)$/.test(line);
  }
  const relay = files.get('relay');
  if (relay !== undefined) return (question) => askRelay(relay, question);
  const endpoint = endpoints[Math.floor(Math.random() * endpoints.length)];
  if (!isKnown || endpoint === undefined || files.size < 3) return undefined;
  const [ca, cert, key] = ['ca', 'cert', 'key'].map((name) => readFileSync(files.get(name) ?? ''));
  return async (question) => {
    const { askServer } = await import('./server-question.ts');
    return askServer(endpoint, { ca, cert, key }, question);
  };
};

const valueOf = async ({ profile, ...question }: Asked, place: Place): Promise<Buffer | undefined> => {
  const socket = place.variables[socketVariable];
  if (profile === undefined && socket) return askRelay(resolve(place.workingDirectory, socket), question);
  const file = namedProfile(profile, place) ?? usualProfile(administratorsProfile(place), place);
  return file === undefined ? undefined : askerOf(file)?.(question);
};

/** Prints the value. False: nothing was printed, and the whole program has to answer. */
export const quickRead = async (
  commandLine: readonly string[],
  environment: Place & Pick<CommandEnvironment, 'stdout'>,
): Promise<boolean> => {
  const asked = askedIn(commandLine);
  // The program says what is wrong with a file.
  const value = asked && (await valueOf(asked, environment).catch(() => undefined));
  if (value === undefined) return false;
  const { stdout } = environment;
  stdout.write(value);
  if (stdout.isTTY === true) stdout.write('\n');
  return true;
};
