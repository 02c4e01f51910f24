/** The parameters and options of the client's methods, and of the functions that create a client. */
import { isObject } from '../lib/values/index.ts';
import type { Position } from '../protocol/index.ts';
import { is } from './argument-checks.ts';
import type { Check, Fields, Signature } from './argument-checks.ts';
import type { Alternatives, AwaitManyOptions, AwaitOptions } from './awaits.ts';
import type { BlockingOptions } from './blocking.ts';
import type { ClaimOptions } from './claims.ts';
import type { LockOptions } from './locks.ts';
import { notSealed, preparedOperation, preparedResolve, writeSignatures } from './operation-signatures.ts';
import type { SealOptions } from './operation-options.ts';
import type {
  ApplyPoliciesOptions,
  ClientOptions,
  CloseOptions,
  DrainServerOptions,
  GetOptions,
  ListOptions,
  MirrorOptions,
  NewMember,
  RebalanceOptions,
  RevokeOptions,
  SnapshotOptions,
  SubscribeOptions,
  TransferOptions,
  WaitsOptions,
} from './options.ts';
import type { RegisterOptions } from './registrations.ts';
import type { RequestOptions, WriteOptions } from './requests.ts';
import type { StreamRequest } from './streams/types.ts';

const { anything, string, strings, number, flag, signal, optionalString, optionalNumber } = is;
const { optional, nullable, listOf, record, either, optionalOptions } = is;

/** A function or a class can have them too. */
const withMethods = (...names: readonly string[]): Check => {
  const expected = `an object with ${names.join(', ')}`;
  const methods = record(Object.fromEntries(names.map((name) => [name, is.function])), expected);
  return (value, owner) => methods(typeof value === 'function' ? Object.create(value) : value, owner);
};

const positionFields: Fields<Position> = { clusterId: string, epoch: number, revision: number };

const client: Fields<Omit<ClientOptions, 'endpoints'>> = {
  serverMemory: nullable(withMethods('load', 'save')),
  name: optionalString,
  timeoutMs: optionalNumber,
  sessionGraceMs: optionalNumber,
  connectTimeoutMs: optionalNumber,
  reconnectPauseMs: optionalNumber,
  closeWhenRefused: flag,
  // `checkOptions` has the rules for tokens.
  token: anything,
  logger: optional(withMethods('debug', 'info', 'warn')),
  session: optional(record({ id: optionalString, opened: is.function, lost: is.function })),
  seen: optional(record(positionFields)),
  onStateChange: nullable(is.function),
};

/** TLS judges the certificates and the key. */
const credentials = { ca: anything, cert: anything, key: anything, readersCa: anything };

const urls = listOf(
  either((value) => (value instanceof URL ? anything : string)),
  'an array of strings',
);

/** Also for the constructor, to which `connect` passes its options on. */
export const connectSignature: Signature = {
  options: is.options({ endpoints: urls, ...credentials, proxy: optionalString, ...client }),
};

export const profileSignature: Signature = {
  file: is.when('a path', (value) => typeof value === 'string'),
  options: optionalOptions({ ...client, tokenFile: optionalString, rememberServersIn: optionalString }),
};

const request: Fields<RequestOptions> = { timeoutMs: optionalNumber, signal };
const options = optionalOptions<RequestOptions>(request);
const write: Fields<WriteOptions> = {
  ...request,
  name: optional(record({ session: string, sequence: number }, 'an object with session and sequence')),
};
const get: Fields<GetOptions> = { ...request, stale: flag, asStored: is.trueOrFalse };
const page = { after: optionalString, limit: optionalNumber };
const listing = { pattern: string, options: optionalOptions<ListOptions>({ ...get, ...page, values: flag }) };

const location = { what: nullable(string), file: nullable(string), line: optionalNumber };
const blockingOptions = is.options<BlockingOptions>({ ...location, owes: nullable(strings) });
const awaiting: Fields<AwaitOptions> = {
  ...request,
  leastGeneration: optionalNumber,
  blocking: optional(either((value) => (typeof value === 'boolean' ? anything : blockingOptions))),
};
const anyOf = is.arrayOf(is.stringOrStrings);
const oneOrAlternatives = (expected: string): Check => {
  const alternatives = is.options<Alternatives>({ anyOf }, expected);
  return either((value) => (typeof value === 'string' ? anything : alternatives));
};
const keyOrAlternatives = oneOrAlternatives('a key, an array of keys, or { anyOf }');

const waitBounds = { ...location, atLeast: optionalNumber, leastGeneration: optionalNumber };
const waitingRecord = record({
  run: nullable(string),
  waits: is.arrayOf(record({ ...waitBounds, sets: optional(listOf(strings)), pattern: optionalString })),
  owes: is.arrayOf(record({ ...location, key: string, after: nullable(listOf(number)) })),
});

const position = record(positionFields, "'present', 'new', or a subscription's position");
const start = either((value) => (value === 'present' || value === 'new' ? anything : position));

const revocations = new Map<unknown, Check>([
  ['certificate', record({ realm: string, serial: string })],
  ['principal', record({ realm: string, name: string })],
  ['token', record({ realm: string, tokenId: string })],
  ['issued_before', record({ realm: string, name: optionalString, atMs: number })],
]);
const noRevocation = is.never(`an object whose kind is one of ${[...revocations.keys()].join(', ')}`);
const revocation = either((value) => (isObject(value) && revocations.get(value['kind'])) || noRevocation);

const operations = listOf(preparedOperation, 'a function, or an array of operations');
const closing = is.options<CloseOptions>({ graceMs: optionalNumber });
const isCloseOptions = (value: unknown): boolean =>
  isObject(value) && !(value instanceof Error) && !(value instanceof Event);

const lockOptions = optionalOptions<LockOptions>({ ...request, ttlMs: optionalNumber, value: anything });
/** Web Locks run a callback under the lock. Ignoring it would skip the work, and keep the lock. */
const noCallback =
  (otherwise: Check): Check =>
  (value, owner) =>
    typeof value === 'function'
      ? ' is a function, but lock takes no callback: await the lock, do the work, and call its release() in a finally block'
      : otherwise(value, owner);

export const clientSignatures = {
  get: { key: string, options: optionalOptions<GetOptions>(get) },
  list: listing,
  listAll: { throws: listing },
  await: {
    keys: either((value) => (is.isList(value) ? strings : keyOrAlternatives)),
    options: optionalOptions<AwaitOptions>(awaiting),
  },
  awaitMany: {
    keys: oneOrAlternatives('a pattern, or { anyOf }'),
    options: optionalOptions<AwaitManyOptions>({ ...awaiting, atLeast: optionalNumber }),
  },
  lock: {
    key: string,
    options: noCallback(lockOptions),
    callback: noCallback(anything),
  },
  register: {
    key: string,
    value: anything,
    options: optionalOptions<RegisterOptions & SealOptions>({
      ...request,
      ttlMs: optionalNumber,
      contentType: optionalString,
      sensitive: flag,
      onError: nullable(is.function),
      // Ignoring it would store the value as plain text.
      sealedFor: optional(is.never('omitted, because a registered value cannot be sealed')),
    }),
  },
  claim: {
    key: string,
    options: optionalOptions<ClaimOptions>({
      ...request,
      as: nullable(string),
      ttlMs: optionalNumber,
    }),
  },
  announceWait: { id: string, record: waitingRecord },
  waits: { pattern: string, options: optionalOptions<WaitsOptions>({ ...request, ...page }) },

  ...writeSignatures(write, optional(is.stringOrStrings)),
  batch: {
    operations: either((value) => (typeof value === 'function' ? anything : operations)),
    options: optionalOptions<WriteOptions & SealOptions>({ ...write, sealedFor: notSealed }),
  },
  resolveSealed: {
    operation: preparedResolve,
    sealedFor: strings,
    options: optionalOptions({ ...request, write: nullable(is.function) }),
  },
  isResolvedSealed: { operation: preparedResolve, sealedFor: strings, options },
  sealPackage: { content: is.bytes, nodes: strings, options },
  openPackage: { bytes: is.bytes, bytesMax: optional(number) },

  subscribe: {
    throws: {
      patterns: is.stringOrStrings,
      options: optionalOptions<SubscribeOptions>({
        from: optional(start),
        signal,
        markStates: is.trueOrFalse,
      }),
    },
  },
  mirror: {
    throws: {
      patterns: is.stringOrStrings,
      options: optionalOptions<MirrorOptions>({ signal, localExpiry: flag }),
    },
  },
  openStream: {
    request: is.options<StreamRequest>({
      ...request,
      order: string,
      kind: string,
      isPrivate: is.trueOrFalse,
      offset: optionalNumber,
      parameters: optionalString,
    }),
  },
  acceptStreams: { throws: { acceptor: withMethods('handlerOf', 'callerKey') } },
  callerKey: {},

  clock: { options },
  restoreFloor: { options },
  reconnect: { throws: {} },
  status: { options },
  members: { options },
  addMember: {
    member: is.options<NewMember>({
      name: string,
      peersAddress: string,
      agentsUrl: string,
      replaces: optionalNumber,
    }),
    options,
  },
  promoteMember: { member: number, options },
  removeMember: { member: number, options },
  transferLeader: { options: optionalOptions<TransferOptions>({ ...request, to: optionalNumber }) },
  drainServer: {
    member: number,
    options: optionalOptions<DrainServerOptions>({ ...request, graceMs: optionalNumber, end: flag }),
  },
  rebalance: { options: optionalOptions<RebalanceOptions>({ ...request, graceMs: optionalNumber }) },

  access: { options },
  rights: { options },
  rightsOf: {
    name: string,
    extensions: is.when(
      'an object whose values are strings',
      (value) => isObject(value) && Object.values(value).every((one) => typeof one === 'string'),
    ),
    options,
  },
  applyPolicies: {
    document: is.bytes,
    options: optionalOptions<ApplyPoliciesOptions>({ ...request, ifRevision: optionalNumber, force: flag }),
  },
  revoke: { revocation, options: optionalOptions<RevokeOptions>({ ...request, untilMs: optionalNumber }) },
  restore: { revocation, options },
  readSnapshot: { throws: { options: optionalOptions<SnapshotOptions>({ ...request, stale: flag }) } },
  // As the listener of a signal or an event, it gets that name, code, error or event.
  close: { options: either((value) => (isCloseOptions(value) ? closing : anything)) },
};
