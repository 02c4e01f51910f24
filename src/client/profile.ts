/**
 * Profiles: YAML files with the servers' addresses and this client's certificate or token.
 *
 * The functions that read single settings append to `problems` and return a placeholder, so that all problems are reported together.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { PemKind } from '../lib/certificates/index.ts';
import type { YamlFile } from '../lib/text/index.ts';
import { readPem } from '../lib/certificates/index.ts';
import { decodeTextFile, encodingProblem, nearestName, parseYaml, YamlError } from '../lib/text/index.ts';
import { errorMessage, isObject } from '../lib/values/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import { isConsoleUrl, type ConsoleLogin } from './console-login.ts';
import { otherNameProblem } from './same-name.ts';
import { endpointProblem, proxyProblem } from './connection/index.ts';

/** The content of a profile. Certificates and the key are PEM text. */
export interface Profile {
  readonly endpoints: readonly string[];
  readonly ca: string;
  /** Certificate and key come together. Both may be absent if there is a token. */
  readonly cert?: string;
  readonly key?: string;
  /** The path of the file with this client's token (JWT). */
  readonly tokenFile?: string;
  /** A session at a console, which gives this client its tokens. */
  readonly login?: ConsoleLogin;
  /** The HTTP proxy through which the servers are reached. */
  readonly proxy?: string;
  /** False: only `endpoints` are used, also by a client that would remember other servers. */
  readonly learnServers?: boolean;
}

/**
 * `relay` is the socket of this machine's relay. Only the command uses it; the library connects to the servers. `orders` and `facts` are
 * for the relay. `readers_ca` is the CA of those for whom values are sealed.
 */
const settingNames = [
  'endpoints',
  'ca',
  'cert',
  'key',
  'token_file',
  'proxy',
  'learn_servers',
  'readers_ca',
  'relay',
  'orders',
  'facts',
  'login',
] as const;
type Setting = (typeof settingNames)[number];

/** A parsed profile whose settings are not validated yet. */
interface Document {
  readonly file: string;
  readonly settings: ReadonlyMap<string, unknown>;
  /** For error messages: prefixes a setting's name, or a message about the setting, with its line number. */
  readonly located: YamlFile['located'];
}

/** Far more than a profile needs: it has about four lines. */
const profileBytesMax = 64 * 1024;
const endpointsMax = 64;

const invalid = (file: string, problems: readonly string[]): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${problems.join('; ')}`);

/**
 * Reads a profile and the files that it names. Relative paths start at the profile's folder. Throws CONFIGURATION_INVALID
 * with all problems at once. `hasToken`: the caller has a token, so the profile needs no certificate. `certInUse`: the caller is running
 * with this certificate, so one for another name is a problem.
 */
export function loadProfile(file: string, hasToken = false, certInUse?: string): Profile {
  const document = parseDocument(file);
  const { settings } = document;
  const problems = [...settings.keys()]
    .filter((name) => !isSetting(name))
    .map((name) => unknownSetting(document, name));
  const endpoints = endpointsOf(document, problems);
  const ca = pemOf(document, 'ca', 'certificate', problems);
  const tokenFile = tokenFileOf(document, problems);
  const login = loginOf(document, problems);
  const usesTokens = hasToken || tokenFile !== undefined || settings.has('login');
  const usesCertificate = !usesTokens || settings.has('cert') || settings.has('key');
  const certAndKey = usesCertificate ? certAndKeyOf(document, problems) : {};
  const networkSettings = networkSettingsOf(document, problems);
  if (certInUse !== undefined && certAndKey.cert !== undefined) {
    const problem = otherNameProblem(certInUse, certAndKey.cert);
    if (problem !== undefined) problems.push(`${document.located('cert')} ${problem}`);
  }
  if (problems.length > 0) throw invalid(file, problems);
  return {
    endpoints,
    ca,
    ...certAndKey,
    ...(tokenFile !== undefined && { tokenFile }),
    ...(login && { login }),
    ...networkSettings,
  };
}

function certAndKeyOf(document: Document, problems: string[]): Pick<Profile, 'cert' | 'key'> {
  return {
    cert: pemOf(document, 'cert', 'certificate', problems),
    key: pemOf(document, 'key', 'private key', problems),
  };
}

function loginOf({ settings, located }: Document, problems: string[]): ConsoleLogin | undefined {
  if (!settings.has('login')) return undefined;
  const { url, secret, ca, proxy } = (settings.get('login') ?? {}) as Readonly<Record<string, unknown>>;
  const problem = proxy === undefined ? undefined : proxyProblem(proxy);
  if (problem !== undefined) problems.push(`${located('login.proxy')}: ${problem}`);
  if (typeof url === 'string' && isConsoleUrl(url) && typeof secret === 'string' && /^[\w-]+$/.test(secret))
    return {
      url,
      secret,
      ...(typeof ca === 'string' && { ca }),
      ...(typeof proxy === 'string' && { proxy }),
    };
  problems.push(`${located('login')} is damaged: remove the file, and run futurestore login again`);
  return undefined;
}

function networkSettingsOf(
  { settings, located }: Document,
  problems: string[],
): Pick<Profile, 'proxy' | 'learnServers'> {
  const proxy = settings.get('proxy');
  const problem = proxy === undefined ? undefined : proxyProblem(proxy);
  if (problem !== undefined) problems.push(`${located('proxy')}: ${problem}`);
  const learnServers = settings.get('learn_servers');
  if (learnServers !== undefined && typeof learnServers !== 'boolean')
    problems.push(`${located('learn_servers')} must be true or false`);
  return {
    ...(typeof proxy === 'string' && { proxy }),
    ...(typeof learnServers === 'boolean' && { learnServers }),
  };
}

/** The path only. The file is read for each connection, because it changes whenever the token is renewed. */
function tokenFileOf({ file, settings, located }: Document, problems: string[]): string | undefined {
  const value = settings.get('token_file');
  if (value === undefined) return undefined;
  if (typeof value === 'string' && value !== '') return resolve(dirname(file), value);
  problems.push(`${located('token_file')} must name a file that contains a token (JWT)`);
  return undefined;
}

/**
 * The absolute path of the relay's socket, if the profile names one. The other settings are not checked, because a program
 * that uses the relay needs no certificate.
 */
export function relayOfProfile(file: string): string | undefined {
  const { settings, located } = parseDocument(file);
  const relay = settings.get('relay');
  if (relay === undefined) return undefined;
  if (typeof relay !== 'string' || relay === '')
    throw invalid(file, [`${located('relay')} must name a socket`]);
  return resolve(dirname(file), relay);
}

/** A setting that not every program needs. */
export interface ProfileSection {
  readonly value: unknown;
  /** Prefixes a setting's path, such as `orders.take[1]`, with its line number. */
  readonly located: YamlFile['located'];
  /** Relative paths start at the profile's folder. */
  readonly pathOf: (path: string) => string;
  /** CONFIGURATION_INVALID, with the name of the profile. */
  readonly invalid: (problems: readonly string[]) => FuturestoreError;
}

/** Reads one setting without validating it. Undefined if the profile doesn't have it. */
export function sectionOfProfile(file: string, name: Setting): ProfileSection | undefined {
  const { settings, located } = parseDocument(file);
  if (!settings.has(name)) return undefined;
  return {
    value: settings.get(name),
    located,
    pathOf: (path) => resolve(dirname(file), path),
    invalid: (problems) => invalid(file, problems),
  };
}

const isSetting = (name: string): name is Setting => settingNames.some((setting) => setting === name);

/** Cached, because a command reads its profile several times. */
let lastParsed: { readonly text: string; readonly document: Document } | undefined;

function parseDocument(file: string): Document {
  // The error starts with the profile's name, so the problem does not repeat it.
  const content = readBytes(file, 'the file', 'specify a profile that futurestore init or cert created');
  if (!content.ok) throw invalid(file, [content.problem]);
  const { bytes } = content;
  const text = decodeTextFile(bytes);
  if (text === undefined) throw invalid(file, [`the file ${encodingProblem(bytes)}`]);
  if (text.length > profileBytesMax) {
    throw invalid(file, [`the file is larger than ${String(profileBytesMax)} bytes: is it a profile?`]);
  }
  if (lastParsed?.document.file === file && lastParsed.text === text) return lastParsed.document;
  let yaml: YamlFile;
  try {
    yaml = parseYaml(text);
  } catch (error) {
    if (error instanceof YamlError) throw invalid(file, [`the file is not valid YAML: ${error.message}`]);
    throw error;
  }
  const { data, located } = yaml;
  if (!isObject(data)) {
    const found = data === undefined ? 'the file is empty' : 'the file has no settings';
    throw invalid(file, [`${found}: the settings of a profile are ${settingNames.join(', ')}`]);
  }
  lastParsed = { text, document: { file, settings: new Map(Object.entries(data)), located } };
  return lastParsed.document;
}

type FileContent =
  { readonly ok: true; readonly bytes: Uint8Array } | { readonly ok: false; readonly problem: string };

function readBytes(file: string, subject = file, ifMissing = file): FileContent {
  try {
    return { ok: true, bytes: readFileSync(file) };
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    if (code === 'ENOENT') return { ok: false, problem: `no such file: ${ifMissing}` };
    const advice = code === 'EACCES' ? ': run this as root, or as its owner' : '';
    return { ok: false, problem: `${subject} cannot be read (${code})${advice}` };
  }
}

function unknownSetting({ located }: Document, name: string): string {
  const nearest = nearestName(name, settingNames);
  const hint =
    nearest === undefined ? `valid settings are ${settingNames.join(', ')}` : `did you mean "${nearest}"?`;
  return located(name, `unknown setting ${JSON.stringify(name.slice(0, 80))}: ${hint}`);
}

function endpointsOf({ settings, located }: Document, problems: string[]): readonly string[] {
  const value = settings.get('endpoints');
  if (!Array.isArray(value) || value.length === 0 || value.length > endpointsMax) {
    problems.push(
      `${located('endpoints')} must be a list of 1 to ${String(endpointsMax)} addresses such as wss://host:7421`,
    );
    return [];
  }
  const endpoints: string[] = [];
  value.forEach((endpoint: unknown, index) => {
    const problem =
      typeof endpoint === 'string' ? endpointProblem(endpoint) : 'must be a string such as wss://host:7421';
    if (problem !== undefined) problems.push(`${located(`endpoints[${String(index)}]`)}: ${problem}`);
    else if (typeof endpoint === 'string') endpoints.push(endpoint);
  });
  return endpoints;
}

/** The PEM text of a setting, whose value is either a file name or the PEM text itself. */
function pemOf(
  { file, settings, located }: Document,
  setting: Setting,
  kind: PemKind,
  problems: string[],
): string {
  const value = settings.get(setting);
  if (typeof value !== 'string' || value === '') {
    problems.push(`${located(setting)} must name a PEM file`);
    return '';
  }
  const isInline = value.includes('-----BEGIN');
  const content: FileContent = isInline
    ? { ok: true, bytes: Buffer.from(value) }
    : readBytes(resolve(dirname(file), value));
  if (!content.ok) {
    problems.push(`${located(setting)}: ${content.problem}`);
    return '';
  }
  try {
    return readPem(content.bytes, kind);
  } catch (error) {
    // Inline PEM must not be quoted in an error message, because it may be a private key.
    const subject = isInline ? 'its PEM text' : value;
    problems.push(`${located(setting)}: ${subject} ${errorMessage(error)}`);
    return '';
  }
}
