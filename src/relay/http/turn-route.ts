/**
 * POST /v1/turn: validates the body, and passes it to the relay's turn manager. A turn is a named, cluster-wide semaphore.
 *
 * `holder` is the id that a program chooses for its use of the turn. It finishes with `release` after success, with `keep` after a failure,
 * or with `leave` if it has not worked. The relay detects its exit through `pids`, or through its lease (`lifeline`). Before it reboots the
 * machine, it sends `reboot`.
 */
import * as v from 'valibot';
import { ownPidNamespace } from '../../orchestration/processes/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import { shortened, turnFailure, turnProcessesMax } from '../../protocol/waiting/index.ts';
import type { TurnEnding } from '../../protocol/waiting/index.ts';
import type { Host } from '../host.ts';
import type { Acquisition, Turns } from '../turns/turns.ts';
import { parseBody, timeoutMs, wholeNumber } from './bodies.ts';

const nameLengthMax = 128;
const segment = v.pipe(
  v.string(),
  v.maxLength(nameLengthMax, `must be at most ${nameLengthMax} characters long`),
  v.check(isSegment, 'must be one segment of a key: use A-Z a-z 0-9 . _ ~ @ : = -'),
);
const holderFields = { turn: segment, holder: segment };
const afterReboot = v.optional(v.boolean());

const acquireBody = v.strictObject({
  action: v.literal('acquire'),
  ...holderFields,
  at_most: v.optional(wholeNumber(1)),
  what: v.optional(v.string()),
  run: v.optional(v.string()),
  lifeline: v.optional(v.string()),
  pids: v.optional(
    v.pipe(
      v.array(wholeNumber(1)),
      v.maxLength(turnProcessesMax, `must list at most ${turnProcessesMax} processes`),
    ),
  ),
  pid_namespace: v.optional(v.string()),
  timeout_ms: timeoutMs,
});

const turnBody = v.variant(
  'action',
  [
    v.strictObject({ action: v.literal('status'), turn: segment }),
    acquireBody,
    v.strictObject({ action: v.literal('reboot'), ...holderFields, reason: v.optional(v.string()) }),
    v.strictObject({ action: v.literal('release'), ...holderFields, after_reboot: afterReboot }),
    v.strictObject({
      action: v.literal('keep'),
      ...holderFields,
      reason: v.string(),
      after_reboot: afterReboot,
    }),
    v.strictObject({ action: v.literal('leave'), ...holderFields }),
  ],
  'must be "status", "acquire", "reboot", "release", "keep" or "leave"',
);

const acquisitionOf = (body: v.InferOutput<typeof acquireBody>, host: Host): Acquisition => {
  const { turn, holder: id, at_most: atMost = 1, what, run, lifeline, pids = [] } = body;
  // In another container, the same numbers are other processes.
  const sharesPidNamespace = body.pid_namespace === undefined || body.pid_namespace === ownPidNamespace();
  const processes = sharesPidNamespace ? pids.flatMap((pid) => host.processId(pid) ?? []) : [];
  if (processes.length === 0 && lifeline === undefined) {
    const text = `the relay cannot detect when this program exits: pass a lifeline, or pids that are visible to the relay (got ${JSON.stringify(pids)})`;
    throw new FuturestoreError('INVALID_ARGUMENT', text);
  }
  const request = {
    atMost,
    ...(what !== undefined && { what: shortened(what) }),
    ...(run !== undefined && { run: shortened(run) }),
  };
  return { turn, id, request, processes, lifeline };
};

const keepFor = (reason: string): TurnEnding => ({ kind: 'keep', rejection: turnFailure(reason) });

/** Returns the status and the body of the answer. */
export const serveTurn = async (
  { turns, host }: { readonly turns: Turns; readonly host: Host },
  json: unknown,
  signal: AbortSignal,
): Promise<readonly [status: number, body: object]> => {
  const body = parseBody(turnBody, json);
  if (body.action === 'status') return [200, { state: await turns.status(body.turn, signal) }];
  if (body.action === 'acquire')
    return [200, await turns.acquire(acquisitionOf(body, host), body.timeout_ms ?? Infinity, signal)];
  const name = { turn: body.turn, id: body.holder };
  if (body.action === 'reboot') {
    await turns.announceReboot(name, body.reason === undefined ? { kind: 'release' } : keepFor(body.reason));
    return [200, { state: 'done' }];
  }
  const ending: TurnEnding = body.action === 'keep' ? keepFor(body.reason) : { kind: body.action };
  const isDeferred = body.action !== 'leave' && body.after_reboot === true;
  const ended = await turns.end(name, ending, isDeferred);
  if (ended === 'done') return [200, { state: 'done' }];
  // 202: the relay has recorded the ending, and will apply it later.
  return [202, { state: 'queued', ...(ended === 'rebooting' && { rebooting: true }) }];
};
