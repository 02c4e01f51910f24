/**
 * `connect` and `connectWithProfile`, and the environment that they give the client in Node.js: WebSockets over TLS 1.3, the clock, and
 * random numbers. `Seals`, which encrypts and decrypts sealed values, is loaded on first use.
 */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import type { Duplex } from 'node:stream';
import { connect as connectTls, createSecureContext } from 'node:tls';
import type { SecureContext, TLSSocket } from 'node:tls';
import { WebSocket } from 'ws';
import { clientPemProblem, trusting } from '../lib/certificates/index.ts';
import { answerPings, sharedLookup } from '../lib/network/index.ts';
import { readTokenText } from '../lib/text/index.ts';
import { errorMessage } from '../lib/values/index.ts';
import { FuturestoreError, levelSubprotocol, limits, protobufCodec } from '../protocol/index.ts';
import { checkArguments } from './argument-checks.ts';
import { Client } from './client.ts';
import { consoleToken } from './console-login.ts';
import type { ClientOptions } from './options.ts';
import { DialPacer, endpointProblem, hostOf, openTunnel, proxyProblem } from './connection/index.ts';
import { reportBackgroundError } from './base/index.ts';
import type { ClientEnvironment, ClientSocket, ServerSettings, SocketHandlers } from './base/index.ts';
import { NodeSocket, type HandshakeProgress } from './node-socket.ts';
import { loadProfile } from './profile.ts';
import type { Profile } from './profile.ts';
import type { Seals } from './sealed/index.ts';
import { serverMemoryIn } from './server-memory.ts';
import { connectSignature, profileSignature } from './signatures.ts';

const defaultConnectTimeoutMs = 10_000;

/** Shared by all clients of this process. */
const dialPacer = new DialPacer(setImmediate);

export interface ConnectOptions extends ClientOptions {
  /** The CA of the servers' certificates, as PEM. No other CA is trusted. */
  readonly ca: string | Buffer;
  /** This client's certificate as PEM, with its chain if there is one. Not needed if there is a token. */
  readonly cert?: string | Buffer;
  /** The certificate's private key, as PEM. */
  readonly key?: string | Buffer;
  /**
   * The CA of the readers of this client's sealed values, as PEM, with its revocation lists if there are any. Default: the CA that signed
   * the client's own certificate, if it is in `ca` or in the chain in `cert`.
   */
  readonly readersCa?: string | Buffer;
  /** An HTTP proxy through which the servers are reached: http://host:port, or http://user:password@host:port. */
  readonly proxy?: string;
}

/**
 * Makes a client, and returns at once. The client connects in the background, and requests wait for the connection as long as
 * their timeouts allow. Throws INVALID_ARGUMENT if the options are invalid.
 */
export function connect(options: ConnectOptions): Client {
  checkArguments('connect', connectSignature, [options]);
  for (const endpoint of options.endpoints) {
    const problem = endpointProblem(endpoint);
    if (problem !== undefined) throw new FuturestoreError('INVALID_ARGUMENT', `endpoints: ${problem}`);
  }
  const problem = options.proxy === undefined ? undefined : proxyProblem(options.proxy);
  if (problem !== undefined) throw new FuturestoreError('INVALID_ARGUMENT', `proxy: ${problem}`);
  const secureContext = secureContextOf(options);
  return connectWith(options, { secureContext: () => secureContext, proxy: () => options.proxy }, async () =>
    (await import('./seal-files.ts')).sealsWith(options),
  );
}

/** The settings that can change with a profile. Each function is called for each connection. */
interface CurrentSettings extends Pick<ClientEnvironment, 'changedServers'> {
  readonly secureContext: () => SecureContext;
  readonly proxy: () => string | undefined;
}

function connectWith(
  options: ClientOptions,
  current: CurrentSettings,
  loadSeals: () => Promise<Seals>,
): Client {
  const { connectTimeoutMs = defaultConnectTimeoutMs } = options;
  return new Client(options, new NodeEnvironment(current, connectTimeoutMs, loadSeals));
}

export interface ProfileOptions extends Omit<ClientOptions, 'endpoints'> {
  /** A file with a token, instead of the profile's. It is read for each connection, and again before the token expires. */
  readonly tokenFile?: string;
  /** A directory in which the client remembers servers that the profile does not name, to try them, too. */
  readonly rememberServersIn?: string;
}

/**
 * As `connect`, with the endpoints and certificates of a profile. The files are read again for each connection, so corrected
 * endpoints and a renewed certificate or CA are used from the next connection on.
 */
export function connectWithProfile(file: string, options: ProfileOptions = {}): Client {
  checkArguments('connectWithProfile', profileSignature, [file, options]);
  const { tokenFile, rememberServersIn, ...clientOptions } = options;
  const { logger } = clientOptions;
  const hasToken = tokenFile !== undefined || clientOptions.token !== undefined;
  const profile = loadProfile(file, hasToken);
  // The files are read again later, when the program may have another working directory.
  const profilePath = resolve(file);
  const reloadProfile = (): Profile => loadProfile(profilePath, hasToken, profile.cert);
  const token = tokenSourceOf(profile, tokenFile, clientOptions.token);
  const memoryDirectory = rememberServersIn === undefined ? undefined : resolve(rememberServersIn);
  const serversOf = ({ endpoints, ca, learnServers = true }: Profile): ServerSettings => ({
    endpoints,
    serverMemory:
      learnServers && memoryDirectory !== undefined
        ? serverMemoryIn(memoryDirectory, { endpoints, ca }, logger)
        : undefined,
  });
  try {
    const current = reloadingSettings(profile, reloadProfile, serversOf, { token, logger });
    const { endpoints, serverMemory } = serversOf(profile);
    return connectWith(
      {
        ...clientOptions,
        endpoints,
        ...(serverMemory !== undefined && { serverMemory }),
        ...(token !== undefined && { token }),
      },
      current,
      async () => (await import('./seal-files.ts')).sealsOfProfile(profilePath, profile),
    );
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    throw new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${error.message}`, { cause: error });
  }
}

/** A token file takes precedence, then the `token` option, and then the profile's console login. */
function tokenSourceOf(
  profile: Profile,
  tokenFileOption: string | undefined,
  tokenOption: ClientOptions['token'],
): ClientOptions['token'] {
  const tokenPath = tokenFileOption === undefined ? profile.tokenFile : resolve(tokenFileOption);
  if (tokenPath !== undefined) return (): Promise<string> => readToken(tokenPath);
  const { login } = profile;
  const loginToken = login && (async (): Promise<string> => (await consoleToken(login)).token);
  return tokenOption ?? loginToken;
}

async function readToken(path: string): Promise<string> {
  let bytes: Uint8Array;
  try {
    bytes = await readFile(path);
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? String(error.code) : String(error);
    throw new FuturestoreError('CONFIGURATION_INVALID', `the token file ${path} cannot be read (${code})`);
  }
  try {
    return readTokenText(bytes);
  } catch (error) {
    const problem = errorMessage(error);
    throw new FuturestoreError('CONFIGURATION_INVALID', `the token file ${path} ${problem}`);
  }
}

/** Reloads the profile for each connection, and builds a new TLS context only if the profile has changed. */
function reloadingSettings(
  initialProfile: Profile,
  reloadProfile: () => Profile,
  serversOf: (profile: Profile) => ServerSettings,
  { token, logger }: { readonly token: ClientOptions['token']; readonly logger: ClientOptions['logger'] },
): CurrentSettings {
  let loaded = initialProfile;
  let secureContext = secureContextOf({ ...initialProfile, token });
  let lastProblem: string | undefined;
  const reload = (): void => {
    try {
      const profile = reloadProfile();
      if (JSON.stringify(profile) !== JSON.stringify(loaded)) {
        refuseUnusableRenewal(loaded.cert, profile.cert);
        secureContext = secureContextOf({ ...profile, token });
      }
      loaded = profile;
      lastProblem = undefined;
    } catch (error) {
      // Perhaps only one of the files has been replaced yet. The next connection reads them again.
      if (errorMessage(error) !== lastProblem)
        reportBackgroundError(
          logger,
          { err: error },
          'failed to reload the profile: using the previous endpoints and certificate',
        );
      lastProblem = errorMessage(error);
    }
  };
  const serversKey = (): string =>
    JSON.stringify([loaded.endpoints.toSorted(), loaded.ca, loaded.learnServers]);
  let reportedKey = serversKey();
  return {
    secureContext: () => {
      reload();
      return secureContext;
    },
    proxy: () => loaded.proxy,
    changedServers: () => {
      reload();
      if (serversKey() === reportedKey) return undefined;
      reportedKey = serversKey();
      return serversOf(loaded);
    },
  };
}

/** The first certificate is left to the servers, which refuse it with the same words. */
function refuseUnusableRenewal(inUse: string | undefined, renewed: string | undefined): void {
  if (inUse === undefined || renewed === undefined) return;
  const problem = clientPemProblem(renewed);
  if (problem !== undefined && clientPemProblem(inUse) === undefined)
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `the servers would refuse this client: cert ${problem}`,
    );
}

interface Credentials extends Pick<ConnectOptions, 'ca' | 'cert' | 'key'> {
  readonly token?: ClientOptions['token'] | undefined;
}

function secureContextOf({ ca, cert, key, token }: Credentials): SecureContext {
  const hasCertAndKey = cert !== undefined && key !== undefined;
  const hasOnlyToken = cert === undefined && key === undefined && token !== undefined;
  if (!hasCertAndKey && !hasOnlyToken) {
    const text = 'cert and key must be set together; both can be omitted only if a token is set';
    throw new FuturestoreError('INVALID_ARGUMENT', text);
  }
  try {
    return createSecureContext({
      ...trusting(ca),
      ...(cert !== undefined && { cert }),
      ...(key !== undefined && { key }),
      minVersion: 'TLSv1.3',
    });
  } catch (error) {
    const why = errorMessage(error);
    const text = `ca, cert and key must be in PEM format, and key must match cert (${why})`;
    throw new FuturestoreError('INVALID_ARGUMENT', text);
  }
}

class NodeEnvironment implements ClientEnvironment {
  readonly codec = protobufCodec;
  readonly changedServers: ClientEnvironment['changedServers'];
  readonly #current: CurrentSettings;
  readonly #handshakeTimeoutMs: number;
  readonly #loadSeals: () => Promise<Seals>;
  #seals: Promise<Seals> | undefined;
  /**
   * The last TLS ticket of each endpoint. It must not be offered to another one: a resumed handshake has no certificate, so nothing would
   * show that the server may use that address.
   */
  readonly #tickets = new Map<string, Buffer>();
  /** The context under which `#tickets` were issued. */
  #ticketsContext: SecureContext | undefined;

  constructor(current: CurrentSettings, connectTimeoutMs: number, loadSeals: () => Promise<Seals>) {
    this.changedServers = current.changedServers;
    this.#current = current;
    this.#handshakeTimeoutMs = connectTimeoutMs;
    this.#loadSeals = loadSeals;
  }

  seals(): Promise<Seals> {
    return (this.#seals ??= this.#loadSeals());
  }

  openSocket(endpoint: string, handlers: SocketHandlers): ClientSocket {
    return dialPacer.open(() => this.#openWebSocket(endpoint, handlers), handlers);
  }

  #openWebSocket(endpoint: string, handlers: SocketHandlers): ClientSocket {
    const progress: HandshakeProgress = { secured: false };
    const proxy = this.#current.proxy();
    const closed = new AbortController();
    const connectThroughProxy = async (address: string, done: ConnectCallback): Promise<void> => {
      try {
        const tunnel = await openTunnel(address, new URL(endpoint), closed.signal);
        handlers.onActivity();
        done(null, this.#openTls(endpoint, progress, handlers, tunnel));
      } catch (error) {
        done(error);
      }
    };
    const createConnection = (_options: unknown, done: ConnectCallback): TLSSocket | undefined => {
      if (proxy === undefined) return this.#openTls(endpoint, progress, handlers);
      // The socket is passed to `done` instead, once the tunnel is open.
      void connectThroughProxy(proxy, done);
      return undefined;
    };
    const socket = new WebSocket(endpoint, [this.codec.subprotocol, levelSubprotocol], {
      // Node.js also accepts the connection through the callback, which the types of ws leave out.
      createConnection: createConnection as unknown as () => TLSSocket,
      perMessageDeflate: false,
      followRedirects: false,
      autoPong: false,
      handshakeTimeout: this.#handshakeTimeoutMs,
      maxPayload: limits.serverFrameBytesMax,
      // Masking protects proxies, which cannot look into TLS anyway. A mask of zeros nearly halves its cost.
      generateMask: zeroMask,
    });
    answerPings(socket);
    if (proxy !== undefined) socket.once('close', () => closed.abort());
    return new NodeSocket(socket, handlers, progress);
  }

  #openTls(
    endpoint: string,
    progress: HandshakeProgress,
    handlers: SocketHandlers,
    tunnel?: Duplex,
  ): TLSSocket {
    const url = new URL(endpoint);
    const host = hostOf(url);
    const secureContext = this.#current.secureContext();
    // A session ticket resumes the identity of the old certificate, so it must not be used with a new one.
    if (this.#ticketsContext !== secureContext) this.#tickets.clear();
    this.#ticketsContext = secureContext;
    const session = this.#tickets.get(endpoint);
    const socket = connectTls({
      host,
      port: url.port === '' ? 443 : Number(url.port),
      lookup: sharedLookup,
      // TLS does not allow an IP address as the server name.
      servername: isIP(host) === 0 ? host : '',
      secureContext,
      rejectUnauthorized: true,
      ...(tunnel !== undefined && { socket: tunnel }),
      ...(session !== undefined && { session }),
    });
    socket.once('connect', () => {
      handlers.onActivity();
    });
    socket.once('secureConnect', () => {
      progress.secured = true;
      handlers.onActivity();
    });
    socket.on('session', (ticket: Buffer) => {
      if (this.#ticketsContext === secureContext) this.#tickets.set(endpoint, ticket);
    });
    return socket;
  }

  now(): number {
    return performance.timeOrigin + performance.now();
  }

  wallMs(): number {
    return Date.now();
  }

  setTimer(delayMs: number, callback: () => void): NodeJS.Timeout {
    return setTimeout(callback, delayMs);
  }

  clearTimer(handle: unknown): void {
    clearTimeout(handle as NodeJS.Timeout);
  }

  defer(callback: () => void): void {
    setImmediate(callback);
  }

  random(): number {
    return Math.random();
  }

  randomBytes(count: number): Uint8Array {
    return randomBytes(count);
  }
}

const zeroMask = (mask: Buffer): void => {
  mask.fill(0);
};

type ConnectCallback = (error: unknown, socket?: TLSSocket) => void;
