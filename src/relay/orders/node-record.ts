/**
 * Keeps three futures about this node up to date: its node record, which selectors match against, its certificate, and its connection
 * status. `uplink` is the relay's connection to the servers.
 */
import { dayMs } from '../../lib/values/index.ts';
import { backoffMs } from '../../lib/waiting/index.ts';
import { declareOperation, resolveOperation } from '../../client/index.ts';
import { recordContentType, writeNodeRecord } from '../../orchestration/plans/records/index.ts';
import type { NodeRecord } from '../../orchestration/plans/model/index.ts';
import { limits, type Operation } from '../../protocol/index.ts';
import { certificateKey, connectionKey, nodeGoneAfterMs, nodeRecordKey } from '../../protocol/keys/index.ts';
import { Notifier, until } from '../notifier.ts';
import type { Connected, Uplink } from '../uplink.ts';
import { systemTimers } from '../timers.ts';
import type { Timers } from '../timers.ts';

/** `puppet:web1` and `agent:web1` are the node web1. */
export const nodeOf = (principal: string): string => principal.slice(principal.indexOf(':') + 1);

/** The first delay after a refused write. It is long, because a policy can refuse thousands of nodes until it is corrected. */
const retryMs = 60_000;
const pauseMaxMs = 3600 * 1000;

type Identity = Pick<Connected, 'principal' | 'variables'>;

interface IdentitySource {
  readonly connected: Identity | undefined;
  /** Why the servers refuse this relay, after a revocation for example. */
  readonly refusal?: Error | undefined;
  /** Grows when the store has gone back, and may have lost what was written. */
  readonly rewinds?: number;
  readonly changed: Notifier;
}

type Write = (
  operation: Operation,
) => Promise<{ readonly state: string; readonly error?: { readonly code: string } }>;

/**
 * The servers decide when a node is gone, because a TTL would also run while they are off. This one never ends in practice: it makes each
 * renewal a sign of life.
 */
const ttlMs = limits.durationMsMax;

/** A policy's `ttl_max` may refuse that TTL, and allow the week that earlier releases used. */
const writeWithinTtlMax = async (write: Write, operation: Operation): ReturnType<Write> => {
  const outcome = await write(operation);
  const isTooLong = outcome.error?.code === 'LIMIT_EXCEEDED' && operation.kind === 'resolve';
  return isTooLong ? write({ ...operation, ttlMs: nodeGoneAfterMs }) : outcome;
};

interface RefreshOptions {
  /** Grows when the node's futures were found missing. `uplink.changed` notifies of that. */
  readonly losses?: () => number;
  readonly timers?: Timers;
  /** The first delay after a failed write. */
  readonly firstRetryMs?: number;
  readonly renewAfterMs?: number;
  /** Notifies when to write again although nothing has changed. */
  readonly renewals?: Notifier;
  /** Each notifies when there may be something else to write. */
  readonly changeNotifiers?: readonly Notifier[];
}

const lossCount = (
  { rewinds = 0 }: Pick<IdentitySource, 'rewinds'>,
  losses: RefreshOptions['losses'],
): number => rewinds + (losses?.() ?? 0);

/** Writes the node record after the start, whenever it has changed or the store has gone back, and once a day. Runs until `signal` aborts. */
export const maintainNodeRecord = (
  uplink: IdentitySource,
  write: Write,
  recordFields: () => Omit<NodeRecord, 'variables'>,
  signal: AbortSignal,
  options: RefreshOptions = {},
): Promise<never> =>
  keepWritten(uplink, write, (identity) => nodeRecordOf(identity, recordFields()), signal, options);

/**
 * Like `maintainNodeRecord`, for the certificate with which others seal values for this node. The store need not be trusted with it: a
 * client verifies the issuer before sealing. `read` returns undefined for a relay that has only a token.
 */
export const maintainCertificate = (
  uplink: IdentitySource,
  write: Write,
  read: () => string | undefined,
  signal: AbortSignal,
  options: RefreshOptions,
): Promise<never> =>
  keepWritten(uplink, write, (identity) => certificateOf(identity, read()), signal, options);

/** How soon a renewed certificate is noticed. */
const pollMs = 60_000;

/** Writes the operation that `build` returns whenever it changes, and every `renewAfterMs`. Retries with backoff. */
const keepWritten = async (
  uplink: IdentitySource,
  write: Write,
  build: (identity: Identity) => Operation | undefined,
  signal: AbortSignal,
  {
    firstRetryMs = retryMs,
    renewAfterMs = dayMs,
    renewals,
    losses,
    changeNotifiers = [],
    timers = systemTimers,
  }: RefreshOptions,
): Promise<never> => {
  let lastWrittenJson: string | undefined;
  let lossesAtLastWrite = lossCount(uplink, losses);
  const forceRewrite = (): void => {
    lastWrittenJson = undefined;
  };
  let failures = 0;
  const timerFired = new Notifier();
  const renew = (): void => {
    forceRewrite();
    timerFired.notify();
  };
  renewals?.listen(renew);
  const stopRenewing = timers.every(renewAfterMs, renew);
  const stopPolling = timers.every(pollMs, () => timerFired.notify());
  signal.addEventListener('abort', () => {
    stopRenewing();
    stopPolling();
  });
  const dueOperation = (): Operation | undefined => {
    const { connected } = uplink;
    // `acl revoke` deletes the certificate from the store. So a refused relay writes again once it is accepted.
    if (uplink.refusal !== undefined || lossCount(uplink, losses) !== lossesAtLastWrite) forceRewrite();
    if (connected === undefined) return undefined;
    const operation = build(connected);
    if (operation === undefined) return undefined;
    const isAlreadyWritten = JSON.stringify(operation) === lastWrittenJson;
    return isAlreadyWritten ? undefined : operation;
  };
  for (;;) {
    // `until` calls `dueOperation` again after each notification, until it returns a value.
    const operation = await until([uplink.changed, timerFired, ...changeNotifiers], dueOperation, signal);
    lossesAtLastWrite = lossCount(uplink, losses);
    const { state } = await writeWithinTtlMax(write, operation);
    if (state === 'failed') {
      // Back off, because outdated policies refuse the key to all nodes, and each refusal is written to the audit log.
      await timers.sleep(backoffMs({ baseMs: firstRetryMs, capMs: pauseMaxMs }, failures), signal);
      failures += 1;
    } else {
      lastWrittenJson = JSON.stringify(operation);
      failures = 0;
    }
  }
};

/**
 * Declares the future that says whether the relay of this node is connected. It is tied to the session, so the servers reject it when
 * the session expires. Each new session declares it again. Runs until `signal` aborts.
 */
export const maintainConnectionStatus = async (
  uplink: Pick<Uplink, 'connected' | 'session' | 'changed'> & Pick<IdentitySource, 'rewinds'>,
  write: Write,
  signal: AbortSignal,
  {
    firstRetryMs = retryMs,
    timers = systemTimers,
    losses,
  }: Pick<RefreshOptions, 'firstRetryMs' | 'timers' | 'losses'> = {},
): Promise<never> => {
  let failures = 0;
  let declaredInSession: string | undefined;
  let lossesAtLastWrite = lossCount(uplink, losses);
  const newSession = (): { readonly session: string; readonly principal: string } | undefined => {
    const { session, connected } = uplink;
    // A backup can have the session without the future.
    if (lossCount(uplink, losses) !== lossesAtLastWrite) declaredInSession = undefined;
    if (session === undefined || session === declaredInSession || connected === undefined) return undefined;
    return { session, principal: connected.principal };
  };
  for (;;) {
    const { session, principal } = await until([uplink.changed], newSession, signal);
    lossesAtLastWrite = lossCount(uplink, losses);
    const { state } = await write(declareOperation(connectionKey(nodeOf(principal)), { renew: true }));
    if (state === 'failed') {
      await timers.sleep(backoffMs({ baseMs: firstRetryMs, capMs: pauseMaxMs }, failures), signal);
      failures += 1;
    } else {
      declaredInSession = session;
      failures = 0;
    }
  }
};

/** Whether the store has a relay's record of this node that will outlast the next daily renewal. */
const isRegistered = async (
  { client }: Pick<Uplink, 'client'>,
  node: string,
  signal: AbortSignal,
): Promise<boolean> => {
  const [record, nowMs] = await Promise.all([
    client.get(nodeRecordKey(node), { signal }),
    client.clock({ signal }),
  ]);
  return record?.state === 'resolved' && (record.expiresAtMs ?? 0) > nowMs + 2 * dayMs;
};

/**
 * Calls `onLost` if the node was forgotten, or its record has aged, while the relay was disconnected. Timers cannot tell,
 * because they stand still on a suspended machine. Reading first spares the servers the writes of all nodes after a failover.
 */
export const watchRegistration = async (
  uplink: Pick<Uplink, 'client' | 'connected' | 'changed'>,
  onLost: () => void,
  signal: AbortSignal,
  timers: Timers,
): Promise<never> => {
  await until([uplink.changed], () => uplink.connected, signal);
  let isDue = false;
  const timerFired = new Notifier();
  let checksLeft = 0;
  const stopListening = uplink.changed.listen(() => {
    if (uplink.connected !== undefined) return;
    isDue = true;
    // The second check notices a `nodes --forget` that was in progress during the first.
    checksLeft = 2;
  });
  const stopPolling = timers.every(pollMs, () => {
    isDue = checksLeft > 0;
    timerFired.notify();
  });
  const connectedIfDue = (): Identity | undefined => (isDue ? uplink.connected : undefined);
  try {
    for (;;) {
      const { principal } = await until([uplink.changed, timerFired], connectedIfDue, signal);
      isDue = false;
      checksLeft -= 1;
      // If the record cannot be read, writing it again does no harm.
      if (!(await isRegistered(uplink, nodeOf(principal), signal).catch(() => false))) onLost();
    }
  } finally {
    stopListening();
    stopPolling();
  }
};

const nodeRecordOf = (
  { principal, variables = {} }: Identity,
  recordFields: Omit<NodeRecord, 'variables'>,
): Operation =>
  resolveOperation(nodeRecordKey(nodeOf(principal)), writeNodeRecord({ ...recordFields, variables }), {
    contentType: recordContentType,
    supersede: true,
    ttlMs,
  });

const certificateOf = ({ principal }: Identity, certificate: string | undefined): Operation | undefined =>
  certificate === undefined
    ? undefined
    : resolveOperation(certificateKey(nodeOf(principal)), certificate, {
        contentType: 'application/pem-certificate-chain',
        supersede: true,
        ttlMs,
      });
