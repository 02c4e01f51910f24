/** Finds the relay or the server for a fast path (`quick-read.ts`, `quick-write.ts`), where the full program would find it. */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { CommandEnvironment } from '../command/environment.ts';
import {
  administratorsProfile,
  namedProfile,
  socketVariable,
  firstDefaultProfile,
} from '../command/profile-places.ts';

export type ProfileEnvironment = Pick<CommandEnvironment, 'variables' | 'workingDirectory'>;

export interface ServerRoute {
  readonly kind: 'server';
  /** One of `endpoints`, chosen at random. */
  readonly endpoint: string;
  readonly endpoints: readonly string[];
  readonly credentials: Readonly<Record<'ca' | 'cert' | 'key', Buffer>>;
}

export type QuickRoute = ServerRoute | { readonly kind: 'relay'; readonly socket: string };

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

/** The profile's relay, or else one of its servers. */
const routeOfProfile = (file: string): QuickRoute | undefined => {
  const profile = readSimpleProfile(file);
  if (profile === undefined) return undefined;
  const { endpoints, paths, hasUnknownLines } = profile;
  // With a relay, no other setting is needed, so unknown lines do not matter.
  const socket = paths.get('relay');
  if (socket !== undefined) return { kind: 'relay', socket };

  const endpoint = endpoints[Math.floor(Math.random() * endpoints.length)];
  if (hasUnknownLines || endpoint === undefined || !URL.canParse(endpoint)) return undefined;
  const read = (setting: string): Buffer => readFileSync(paths.get(setting) ?? '');
  const credentials = { ca: read('ca'), cert: read('cert'), key: read('key') };
  return { kind: 'server', endpoint, endpoints, credentials };
};

/** `profile` is the value of `--profile`. Undefined if the profile needs the full program. */
export const quickRoute = (
  profile: string | undefined,
  environment: ProfileEnvironment,
): QuickRoute | undefined => {
  const socket = environment.variables[socketVariable];
  if (profile === undefined && socket)
    return { kind: 'relay', socket: resolve(environment.workingDirectory, socket) };
  const file =
    namedProfile(profile, environment) ??
    firstDefaultProfile(administratorsProfile(environment), environment);
  try {
    return file === undefined ? undefined : routeOfProfile(file);
  } catch {
    // A file is missing or unreadable, which the full program reports.
    return undefined;
  }
};
