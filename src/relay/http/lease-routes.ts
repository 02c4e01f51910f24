/**
 * The handlers for leases. A lease is a request that a local program, its holder, keeps open. When the request closes, the futures that
 * were declared with the lease are rejected. The API calls a lease's id `lifeline`.
 */
import { once } from 'node:events';
import type { ProcessId } from '../../orchestration/processes/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { verdictKey } from '../../protocol/keys/index.ts';
import { answerJson } from './answers.ts';
import { releaseRequest, waitingRequest, withdrawRequest } from './bodies.ts';
import type { Call, RelayServices } from './call.ts';
import { peerProcessOf, isCurl, shellBehind } from './callers.ts';

/** A shell script holds its lease through a background `curl`, which can outlive it. So the shell itself is polled at this interval. */
const shellPollMs = 1_000;
/** The longest wait to identify a lease's process. Puppet continues without a lease if it has no response after 5 s. */
const holderWaitMs = 4_000;

/** Resolves when the program disconnects, or when the shell behind `curl` exits. */
const untilHolderExits = async (
  { host }: RelayServices,
  shell: ProcessId | undefined,
  signal: AbortSignal,
): Promise<void> => {
  if (shell === undefined) {
    if (!signal.aborted) await once(signal, 'abort');
    return;
  }
  while (!signal.aborted && host.isAlive(shell)) await host.sleep(shellPollMs, signal).catch(() => undefined);
};

/** Sends the lease's id as one line. The lease then lasts as long as the connection. */
export const openLease = async (relay: RelayServices, call: Call): Promise<void> => {
  const { leases, leasesMax } = relay;
  if (leases.size >= leasesMax) {
    const text = `the relay has ${leases.size} open leases (lifelines), and the limit is ${leasesMax}: close some before opening more`;
    throw new FuturestoreError('TOO_MANY_REQUESTS', text);
  }
  // Identify the shell first, because it may declare a future as soon as it has the id.
  const shell = isCurl(call.request) ? await shellBehind(call.request) : undefined;
  const id = leases.open();
  if (shell !== undefined) leases.recordHolder(id, shell);
  else {
    // Record the holder before responding: after a restart, the relay needs it to tell when to reject the program's futures.
    const holderRecorded = peerProcessOf(call.request).then(
      (holder) => holder && leases.recordHolder(id, holder),
    );
    await Promise.race([holderRecorded, relay.host.sleep(holderWaitMs, call.signal).catch(() => undefined)]);
  }
  call.response.writeHead(200, { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store' });
  call.response.write(`${JSON.stringify({ lifeline: id })}\n`);
  await untilHolderExits(relay, shell, call.signal);
  call.response.end();
  await leases.close(id);
};

export const releaseLease = async (relay: RelayServices, call: Call): Promise<void> => {
  relay.leases.release(releaseRequest(await relay.bodies.json(call.request)));
  answerJson(call.response, 200, {});
};

/** Publishes what a program is blocked on. `verdict` is the key that the cluster resolves if the wait can never finish. */
export const publishWaitingRecord = async (relay: RelayServices, call: Call): Promise<void> => {
  const { lease, id, record } = waitingRequest(await relay.bodies.json(call.request));
  relay.leases.check(lease);
  const principal = relay.uplink.connected?.principal;
  if (principal === undefined)
    throw new FuturestoreError('UNAVAILABLE', 'no server can be reached now: try again later');
  const key = await relay.leases.publishWaitingRecord(lease, principal, id, record, call.signal);
  answerJson(call.response, 200, { key, verdict: verdictKey(key) });
};

export const withdrawWaitingRecord = async (relay: RelayServices, call: Call): Promise<void> => {
  const { lease, id } = withdrawRequest(await relay.bodies.json(call.request));
  await relay.leases.withdrawWaitingRecord(lease, id, call.signal);
  answerJson(call.response, 200, {});
};
