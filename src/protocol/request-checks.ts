/**
 * Checks the limits of what a client may send. Servers use this to refuse a request, and clients to refuse to send it.
 *
 * Each check returns the first problem that it finds, or undefined if there is none, so checks are chained with `??`. Messages name the
 * field as the .proto files do, and show its value, but never the value of a future.
 */
import { isSegment, parseSerial, type Revocation } from './scopes/index.ts';
import { isAgentsUrl, isMemberName, isPeersAddress } from './addresses.ts';
import type { Failure } from './errors.ts';
import {
  durationProblem,
  failure,
  invalid,
  isPrintableAscii,
  keyFieldProblem,
  numberProblem,
  patternFieldProblem,
  quotedForError,
} from './field-checks.ts';
import type { Hello, Request, RequestBody, SubscriptionStart } from './frames.ts';
import { limits } from './futures.ts';
import { writeProblem } from './write-checks.ts';

export { quotedForError } from './field-checks.ts';
export { isRejectionCode, loneSurrogate, operationProblem } from './write-checks.ts';

const sessionPattern = /^[0-9a-f]{32}$/;
const tokenPattern = /^[\w-]+\.[\w-]+\.[\w-]*$/;
const clusterIdLengthMax = 128;
/** The most certificate extensions in a `rights_of` request. Puppet defines about 30. */
const extensionsMax = 256;
const waitsCursorPattern = /^\d{1,16}(\.\d{1,16}){3}$/;

export function helloProblem(hello: Hello): Failure | undefined {
  return (
    clientTextProblem('hello.client_name', hello.clientName) ??
    clientTextProblem('hello.client_version', hello.clientVersion) ??
    (hello.token === undefined ? undefined : tokenProblem('hello.token', hello.token))
  );
}

function clientTextProblem(field: string, text: string): Failure | undefined {
  if (isPrintableAscii(text, limits.clientNameBytesMax)) return undefined;
  return invalid(
    `${field} is ${quotedForError(text)}: it must be at most ${limits.clientNameBytesMax} printable ASCII characters`,
  );
}

/** The message never shows the token. */
function tokenProblem(field: string, token: string): Failure | undefined {
  if (token.length <= limits.tokenBytesMax && tokenPattern.test(token)) return undefined;
  return invalid(
    `${field} has ${token.length} characters: it must be a JWT (three base64url parts separated by dots) of at most ${limits.tokenBytesMax}`,
  );
}

export function isRequestId(id: number): boolean {
  return Number.isSafeInteger(id) && id >= 1;
}

/** Checks everything except the request's id. */
export function requestProblem(request: Request): Failure | undefined {
  const { timeoutMs } = request;
  return (
    (timeoutMs === undefined ? undefined : durationProblem('timeout_ms', timeoutMs)) ??
    bodyProblem(request.body)
  );
}

/** Keeps those members of a union that have no field except `kind`. */
type WithoutFields<Message> = Message extends unknown
  ? keyof Message extends 'kind'
    ? Message
    : never
  : never;

function bodyProblem(body: RequestBody): Failure | undefined {
  switch (body.kind) {
    case 'open_session':
      return openSessionProblem(body.session, body.graceMs);
    case 'write':
      return writeProblem(body.sequence, body.answeredBelow, body.operations);
    case 'get':
      return keyFieldProblem('get.key', body.key);
    case 'list':
      return listProblem(body.pattern, body.after, body.limit);
    case 'await':
      return awaitProblem(body);
    case 'waits':
      return waitsProblem(body.pattern, body.after, body.limit);
    case 'subscribe':
      return subscribeProblem(body.patterns, body.start);
    case 'clock':
      return body.session === undefined || sessionPattern.test(body.session)
        ? undefined
        : invalid(`clock.session_id is not ${limits.sessionIdBytes} bytes: pass a session's id, or omit it`);
    case 'cancel':
      return isRequestId(body.request)
        ? undefined
        : invalid(`cancel.request_id is ${body.request}: it must be the id of a request, 1..2^53-1`);
    case 'authenticate':
      return tokenProblem('authenticate.token', body.token);
    case 'member_add':
      return memberAddProblem(body);
    case 'member_promote':
      return memberIdProblem('member_promote.member', body.member);
    case 'member_remove':
      return memberIdProblem('member_remove.member', body.member);
    case 'transfer_leader':
      return body.member === undefined ? undefined : memberIdProblem('transfer_leader.member', body.member);
    case 'drain_server':
      return (
        memberIdProblem('drain_server.member', body.member) ??
        (body.graceMs === undefined ? undefined : graceProblem('drain_server.grace_ms', body.graceMs))
      );
    case 'rebalance':
      return body.graceMs === undefined ? undefined : graceProblem('rebalance.grace_ms', body.graceMs);
    case 'snapshot_read':
      return snapshotReadProblem(body.snapshot, body.part);
    case 'rights_of':
      return rightsOfProblem(body.name, Object.keys(body.extensions).length);
    case 'acl_apply':
      return aclApplyProblem(body.document, body.ifRevision);
    case 'acl_revoke':
      return (
        revocationProblem('acl_revoke.revocation', body.revocation) ??
        (body.untilMs === undefined ? undefined : numberProblem('acl_revoke.until_ms', body.untilMs, 1))
      );
    case 'acl_restore':
      return revocationProblem('acl_restore.revocation', body.revocation);
    default:
      // The other requests have no fields to check. This line fails to compile if a request with fields has no case above.
      body satisfies WithoutFields<RequestBody>;
      return undefined;
  }
}

function rightsOfProblem(name: string, extensions: number): Failure | undefined {
  if (!isSegment(name))
    return invalid(`rights_of.name ${quotedForError(name)} is not a principal's name: use one key segment`);
  return extensions > extensionsMax
    ? invalid(`rights_of.extensions has ${extensions} entries, and the limit is ${extensionsMax}`)
    : undefined;
}

/** The message mentions 0 because that means "absent" on the wire. An absent grace period is not checked. */
function graceProblem(field: string, milliseconds: number): Failure | undefined {
  const { departureGraceMsMax } = limits;
  if (Number.isSafeInteger(milliseconds) && milliseconds >= 1 && milliseconds <= departureGraceMsMax)
    return undefined;
  return invalid(
    `${field} is ${milliseconds}: it must be a whole number of milliseconds, 1..${departureGraceMsMax}, or 0 to let the server choose`,
  );
}

function openSessionProblem(session: string, graceMs: number): Failure | undefined {
  const { sessionIdBytes, sessionGraceMsMin, sessionGraceMsMax } = limits;
  if (!sessionPattern.test(session))
    return invalid(
      `open_session.session_id is not ${sessionIdBytes} bytes: generate ${sessionIdBytes} random bytes`,
    );
  if (Number.isSafeInteger(graceMs) && graceMs >= sessionGraceMsMin && graceMs <= sessionGraceMsMax)
    return undefined;
  return invalid(
    `open_session.grace_ms is ${graceMs}: it must be ${sessionGraceMsMin}..${sessionGraceMsMax} milliseconds`,
  );
}

function listProblem(pattern: string, after: string, limit: number): Failure | undefined {
  return (
    patternFieldProblem('list.pattern', pattern) ??
    (after === '' ? undefined : keyFieldProblem('list.after', after)) ??
    pageLimitProblem('list.limit', limit)
  );
}

/** A 0 on the wire does not get here: decoding replaces it with the default. */
function pageLimitProblem(field: string, limit: number): Failure | undefined {
  if (Number.isSafeInteger(limit) && limit >= 1 && limit <= limits.listPageFuturesMax) return undefined;
  return invalid(
    `${field} is ${limit}: it must be 1..${limits.listPageFuturesMax}, or 0 for ${limits.listPageFuturesDefault}`,
  );
}

function waitsProblem(pattern: string, after: string, limit: number): Failure | undefined {
  const problem = patternFieldProblem('waits.pattern', pattern) ?? pageLimitProblem('waits.limit', limit);
  if (problem !== undefined) return problem;
  if (after === '' || isWaitsCursor(after)) return undefined;
  return invalid(`waits.after is ${quotedForError(after)}: pass \`next\` back unchanged`);
}

/** Whether the text is a valid cursor for a page of open awaits: four numbers, separated by dots. */
export function isWaitsCursor(text: string): boolean {
  return waitsCursorPattern.test(text) && text.split('.').every((part) => Number.isSafeInteger(Number(part)));
}

type AwaitBody = Extract<RequestBody, { kind: 'await' }>;

function awaitProblem(body: AwaitBody): Failure | undefined {
  const { leastGeneration } = body;
  return (
    awaitedKeysProblem(body) ??
    atLeastProblem(body) ??
    (leastGeneration === undefined ? undefined : numberProblem('await.least_generation', leastGeneration, 1))
  );
}

/** An await names its keys either with a pattern or with alternatives, each of which is a set of keys. */
function awaitedKeysProblem(body: AwaitBody): Failure | undefined {
  if (body.pattern === undefined) return alternativesProblem(body);
  const problem = patternFieldProblem('await.pattern', body.pattern);
  if (problem !== undefined) return problem;
  if (body.alternatives.length === 0) return undefined;
  return invalid('await has both alternatives and a pattern: send two separate awaits');
}

/** `atLeast` is how many of the pattern's keys, or how many alternatives, the await needs. */
function atLeastProblem({ atLeast, pattern, alternatives }: AwaitBody): Failure | undefined {
  if (atLeast === undefined) return undefined;
  const hasPattern = pattern !== undefined;
  const max = hasPattern ? limits.awaitMatchesMax : alternatives.length;
  if (Number.isSafeInteger(atLeast) && atLeast >= 1 && atLeast <= max) return undefined;
  const why = hasPattern ? 'the maximum for a pattern' : 'the number of alternatives';
  return invalid(`await.at_least is ${atLeast}: it must be 1..${max}, ${why}`);
}

function alternativesProblem({ alternatives, atLeast }: AwaitBody): Failure | undefined {
  const { awaitKeysMax } = limits;
  // "At least 3 of these keys" has one alternative per key, so such an await may have as many alternatives as keys.
  const awaitAlternativesMax = atLeast === undefined ? limits.awaitAlternativesMax : awaitKeysMax;
  if (alternatives.length === 0)
    return invalid('await.alternatives is empty: name at least one key to wait for');
  if (alternatives.length > awaitAlternativesMax) {
    return failure(
      'LIMIT_EXCEEDED',
      `await.alternatives has ${alternatives.length} entries: at most ${awaitAlternativesMax} are allowed`,
    );
  }
  let keys = 0;
  for (const alternative of alternatives) keys += alternative.length;
  if (keys > awaitKeysMax) {
    return failure(
      'LIMIT_EXCEEDED',
      `await.alternatives has ${keys} keys in total: at most ${awaitKeysMax} are allowed`,
    );
  }
  for (const [index, alternative] of alternatives.entries()) {
    if (alternative.length === 0)
      return invalid(`await.alternatives[${index}].keys is empty: name at least one key`);
    for (const [keyIndex, key] of alternative.entries()) {
      const field = `await.alternatives[${index}].keys[${keyIndex}]`;
      const problem = keyFieldProblem(field, key);
      if (problem !== undefined) return problem;
      if (alternative.indexOf(key) !== keyIndex)
        return invalid(`${field} ${quotedForError(key)} is repeated: name each key once`);
    }
  }
  return undefined;
}

function subscribeProblem(patterns: readonly string[], start: SubscriptionStart): Failure | undefined {
  const { patternsPerSubscriptionMax } = limits;
  if (patterns.length === 0) return invalid('subscribe.patterns is empty: name at least one pattern');
  if (patterns.length > patternsPerSubscriptionMax) {
    return failure(
      'LIMIT_EXCEEDED',
      `subscribe.patterns has ${patterns.length} entries: at most ${patternsPerSubscriptionMax} are allowed`,
    );
  }
  for (const [index, pattern] of patterns.entries()) {
    const problem = patternFieldProblem(`subscribe.patterns[${index}]`, pattern);
    if (problem !== undefined) return problem;
  }
  if (start.kind !== 'after') return undefined;
  const { clusterId, epoch, revision } = start.position;
  if (clusterId === '' || !isPrintableAscii(clusterId, clusterIdLengthMax)) {
    return invalid(
      `subscribe.position.cluster_id is ${quotedForError(clusterId)}: pass the server's position back unchanged`,
    );
  }
  return (
    numberProblem('subscribe.position.epoch', epoch, 0) ??
    numberProblem('subscribe.position.revision', revision, 0)
  );
}

function memberIdProblem(field: string, member: number): Failure | undefined {
  if (Number.isSafeInteger(member) && member >= 1 && member <= limits.memberIdMax) return undefined;
  return invalid(`${field} is ${member}: it must be the id of a server, 1..${limits.memberIdMax}`);
}

function memberAddProblem(body: Extract<RequestBody, { kind: 'member_add' }>): Failure | undefined {
  const { name, peersAddress, agentsUrl, replaces } = body;
  if (!isMemberName(name)) {
    return invalid(
      `member_add.name is ${quotedForError(name)}: it must be 1 to 64 letters, digits, '.', '_' or '-', starting with a letter or digit`,
    );
  }
  if (!isPeersAddress(peersAddress)) {
    return invalid(
      `member_add.peers_address is ${quotedForError(peersAddress)}: it must be the address that other servers connect to, as host:port`,
    );
  }
  if (!isAgentsUrl(agentsUrl)) {
    return invalid(
      `member_add.agents_url is ${quotedForError(agentsUrl)}: it must be the URL that agents connect to, as wss://host:port`,
    );
  }
  return replaces === undefined ? undefined : memberIdProblem('member_add.replaces', replaces);
}

function aclApplyProblem(document: Uint8Array, ifRevision: number | undefined): Failure | undefined {
  const { policyDocumentBytesMax } = limits;
  if (document.length === 0) return invalid('acl_apply.document is empty: provide a policy document');
  if (document.length > policyDocumentBytesMax) {
    return failure(
      'LIMIT_EXCEEDED',
      `acl_apply.document has ${document.length} bytes: at most ${policyDocumentBytesMax} are allowed`,
    );
  }
  return ifRevision === undefined ? undefined : numberProblem('acl_apply.if_revision', ifRevision, 0);
}

function revocationProblem(field: string, revocation: Revocation): Failure | undefined {
  const { realm } = revocation;
  if (!isSegment(realm) || realm.includes(':'))
    return invalid(`${field}.realm is ${quotedForError(realm)}: it must be the name of a realm`);
  switch (revocation.kind) {
    case 'certificate':
      // The serial must already be in the normal form that `parseSerial` returns.
      if (parseSerial(revocation.serial) === revocation.serial) return undefined;
      return invalid(
        `${field}.serial is ${quotedForError(revocation.serial)}: it must be lower-case hexadecimal digits without leading zeros`,
      );
    case 'principal':
      return isSegment(revocation.name) ? undefined : invalidName(field, revocation.name);
    case 'token': {
      const { tokenId } = revocation;
      const { tokenIdBytesMax } = limits;
      if (tokenId !== '' && isPrintableAscii(tokenId, tokenIdBytesMax)) return undefined;
      return invalid(
        `${field}.token_id is ${quotedForError(tokenId)}: it must be 1..${tokenIdBytesMax} printable ASCII characters`,
      );
    }
    case 'issued_before': {
      const { name, atMs } = revocation;
      if (name !== undefined && !isSegment(name)) return invalidName(`${field}.issued_before`, name);
      return numberProblem(`${field}.issued_before.at_ms`, atMs, 1);
    }
    default:
      return revocation satisfies never;
  }
}

const invalidName = (field: string, name: string): Failure =>
  invalid(`${field}.name is ${quotedForError(name)}: it must be a principal's name without its realm`);

function snapshotReadProblem(snapshot: number | undefined, part: number): Failure | undefined {
  if (snapshot === undefined) {
    if (part === 0) return undefined;
    return invalid(
      `snapshot_read.part is ${part}, but no snapshot is named: request part 0 first, then pass the snapshot id from its response`,
    );
  }
  return numberProblem('snapshot_read.snapshot', snapshot, 1) ?? numberProblem('snapshot_read.part', part, 0);
}
