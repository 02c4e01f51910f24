/** Formats output: futures as JSON, tables, and text that is safe on a terminal. */
import { isoTime } from '../../lib/values/index.ts';
import { escapeForTerminal } from '../../lib/text/index.ts';
import type {
  ClusterStatus,
  Future,
  MemberList,
  MemberStatus,
  OperationResult,
} from '../../protocol/index.ts';
import type { OutputStream } from './environment.ts';
import { expectedServerVersion, isBehind } from './version-order.ts';

export { amountOfBytes, escapeForTerminal } from '../../lib/text/index.ts';

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The bytes as UTF-8 text; undefined if they are not UTF-8. */
export const asText = (bytes: Uint8Array): string | undefined => {
  try {
    return utf8.decode(bytes);
  } catch {
    return undefined;
  }
};

/** The keys of one batch have the same time, and formatting it takes as long as all other fields. */
let lastChange = { atMs: Number.NaN, text: '' };

const changeTimeText = (atMs: number): string => {
  if (atMs !== lastChange.atMs) lastChange = { atMs, text: isoTime(atMs) };
  return lastChange.text;
};

/** A future as JSON. `reveal`: with its value even if it is sensitive. */
export const futureAsJson = (future: Future, reveal: boolean): Record<string, unknown> => {
  const { key, state, generation, revision, value, sensitive, sealed, rejection } = future;
  const { expiresAtMs, deadlineAtMs, producerGoneSinceMs, producerLostAtMs } = future;
  const json: Record<string, unknown> = { key, state, generation, revision };
  if (value !== undefined && (reveal || !sensitive)) {
    const text = asText(value);
    if (text === undefined) json['valueBase64'] = Buffer.from(value).toString('base64');
    else json['value'] = text;
  }
  if (state === 'resolved') json['contentType'] = future.contentType;
  json['sensitive'] = sensitive;
  if (sealed !== undefined) json['sealedFor'] = sealed.for;
  // Why a sealed value could not be decrypted. The value is then the ciphertext.
  if (sealed?.problem !== undefined) json['sealedProblem'] = sealed.problem;
  if (rejection !== undefined) json['rejection'] = rejection;
  json['producer'] = future.producer;
  json['changedAt'] = changeTimeText(future.changedAtMs);
  if (expiresAtMs !== undefined) json['expiresAt'] = isoTime(expiresAtMs);
  if (deadlineAtMs !== undefined) json['deadlineAt'] = isoTime(deadlineAtMs);
  if (producerGoneSinceMs !== undefined) json['producerGoneSince'] = isoTime(producerGoneSinceMs);
  if (producerLostAtMs !== undefined) json['producerLostAt'] = isoTime(producerLostAtMs);
  return json;
};

export const writtenAsJson = (
  key: string,
  result: OperationResult & { readonly sealedFor?: readonly string[] },
): Record<string, unknown> => ({
  key,
  state: result.state,
  generation: result.generation,
  revision: result.revision,
  unchanged: result.unchanged,
  ...(result.sealedFor && { sealedFor: result.sealedFor }),
});

/** A value for a table: on one line, without control characters, shortened. */
export const valueAsCell = (future: Future, lengthMax = 200): string => {
  if (future.sensitive) return '(sensitive)';
  if (future.value === undefined) return '';
  const text = asText(future.value);
  if (text === undefined) return `(${future.value.byteLength} bytes)`;
  const escaped = escapeForTerminal(text);
  return escaped.length > lengthMax ? `${escaped.slice(0, lengthMax - 3)}...` : escaped;
};

/** Matches what can end a line or act on a terminal: a control character other than tab, or a line or paragraph separator. */
const breaksLine = /(?!\t)[\p{Control}\p{Line_Separator}\p{Paragraph_Separator}]/u;

/**
 * Formats the whole value for one line of output. A value with line breaks or control characters is escaped, so that it cannot fake
 * another line. Other text is printed as it is, with its backslashes and tabs, because scripts read it.
 */
export const valueAsLine = ({ value = new Uint8Array() }: Future): string => {
  const text = asText(value);
  if (text === undefined) return `(base64 ${Buffer.from(value).toString('base64')})`;
  // Ignore the final newline that `echo` and editors add.
  const line = text.endsWith('\n') ? text.slice(0, -1) : text;
  return breaksLine.test(line) ? escapeForTerminal(text) : line;
};

export { shellWord } from '../../lib/values/index.ts';

const units: readonly (readonly [string, number])[] = [
  ['d', 24 * 3600 * 1000],
  ['h', 3600 * 1000],
  ['m', 60 * 1000],
  ['s', 1000],
];

/** A time span in its largest unit, rounded down: '3h', '12s'. A negative one, from clocks that differ, is '0s'. */
export const roughDuration = (ms: number): string => {
  for (const [unit, size] of units) if (ms >= size) return `${Math.floor(ms / size)}${unit}`;
  return '0s';
};

/**
 * A table that can be written in parts. Each column is as wide as the widest cell so far, so later parts can be wider.
 * The last column is not padded.
 */
export class Table {
  readonly #output: OutputStream;
  readonly #widths: number[];
  #unwrittenHeadings: readonly string[] | undefined;

  constructor(output: OutputStream, headings: readonly string[]) {
    this.#output = output;
    this.#unwrittenHeadings = headings;
    this.#widths = headings.map((heading) => heading.length);
  }

  write(rows: readonly (readonly string[])[]): void {
    for (const row of rows) {
      for (const [column, cell] of row.entries())
        this.#widths[column] = Math.max(this.#widths[column] ?? 0, cell.length);
    }
    if (this.#unwrittenHeadings !== undefined) {
      this.#output.write(this.#line(this.#unwrittenHeadings));
      this.#unwrittenHeadings = undefined;
    }
    if (rows.length > 0) this.#output.write(rows.map((row) => this.#line(row)).join(''));
  }

  #line(row: readonly string[]): string {
    const cells = row.map((cell, column) => cell.padEnd(this.#widths[column] ?? 0));
    return `${cells.join('  ').trimEnd()}\n`;
  }
}

/** The row of a future in `list`. */
export const futureRow = (future: Future, nowMs: number, withValue: boolean): string[] => [
  future.key,
  future.state,
  String(future.generation),
  String(future.revision),
  roughDuration(nowMs - future.changedAtMs),
  expiryCell(future, nowMs),
  ...(withValue ? [valueOrRejectionCell(future)] : []),
];

const valueOrRejectionCell = (future: Future): string => {
  const { rejection } = future;
  if (rejection === undefined) return valueAsCell(future);
  return escapeForTerminal(`${rejection.code}: ${rejection.message}`);
};

/** When the future's state will end: at its TTL or deadline, or earlier if its disconnected producer then counts as lost. */
const expiryCell = (future: Future, nowMs: number): string => {
  if (future.state === 'expired') return 'expired';
  const { deadlineAtMs, producerLostAtMs } = future;
  if (producerLostAtMs !== undefined && producerLostAtMs < (deadlineAtMs ?? Infinity))
    return `${untilThen(producerLostAtMs, nowMs)} (producer gone)`;
  const atMs = future.state === 'pending' ? deadlineAtMs : future.expiresAtMs;
  return atMs === undefined ? '-' : untilThen(atMs, nowMs);
};

const untilThen = (atMs: number, nowMs: number): string =>
  atMs <= nowMs ? 'now' : `in ${roughDuration(atMs - nowMs)}`;

export const futureHeadings = (withValue: boolean): string[] => [
  'KEY',
  'STATE',
  'GENERATION',
  'REVISION',
  'AGE',
  'ENDS',
  ...(withValue ? ['VALUE'] : []),
];

/** The leader, as far as the answering server knows. */
export const leaderOf = (status: ClusterStatus): MemberStatus | undefined =>
  status.members.find(({ role }) => role === 'leader');

/** When the member was last heard. Some versions do not report this for the answering server itself. */
const heardCell = ({ id, heardMsAgo }: MemberStatus, answeringId: number): string => {
  if (heardMsAgo === undefined) return id === answeringId ? 'now' : 'never';
  return heardMsAgo < 1000 ? 'now' : `${roughDuration(heardMsAgo)} ago`;
};

const drainingSuffix = ({ draining }: { readonly draining?: true }): string =>
  draining === true ? ', draining' : '';

const backupCell = (
  { id, heardMsAgo, backupAtMs }: MemberStatus,
  answeringId: number,
  nowMs: number,
): string => {
  const wasNeverHeard = heardMsAgo === undefined && id !== answeringId;
  if (wasNeverHeard) return 'unknown';
  return backupAtMs === undefined ? 'none' : `${roughDuration(nowMs - backupAtMs)} ago`;
};

/** An unreachable member may be a learner, so only the missing leader shows that there is no majority. */
const outageOf = (status: ClusterStatus, answering: string): string | undefined => {
  if (leaderOf(status) !== undefined || status.members.some(isTooOld)) return undefined;
  const voters = status.members.filter(({ role }) => role !== 'learner');
  const reached = voters.filter(({ role }) => role !== 'unreachable').length;
  // A server that waits to found its cluster is no voter yet, so the count would omit it.
  return reached === 0 || reached * 2 > voters.length
    ? `No leader: ${answering} cannot serve reads or writes until it reaches one. If this lasts, check the servers' disks and peer ports.`
    : `No majority: ${answering} reaches ${reached} of ${voters.length} servers, including itself, and cannot serve reads or writes. Start the others, or check their peer ports.`;
};

/** An unreachable member has a warning only if its release is too old. That says what to do, and other advice would not help. */
export const isTooOld = ({ role, warnings = [] }: ClusterStatus['members'][number]): boolean =>
  role === 'unreachable' && warnings.length > 0;

/** Prints the output of `status`. */
export const writeStatus = (output: OutputStream, status: ClusterStatus, nowMs: number): void => {
  const answering =
    status.members.find(({ id }) => id === status.serverId)?.name ?? `server ${status.serverId}`;
  output.write(
    `cluster ${status.clusterId}  revision ${status.revision}  leader ${leaderOf(status)?.name ?? 'none'}  answered by ${answering}\n`,
  );
  writeStatusTable(output, status, nowMs);
  const outage = outageOf(status, escapeForTerminal(answering));
  if (outage !== undefined) output.write(`${outage}\n`);
  for (const { name, warnings = [] } of status.members)
    for (const warning of warnings)
      output.write(`${escapeForTerminal(name)}: ${escapeForTerminal(warning)}\n`);
  writeOutdatedVersions(output, status);
};

const writeStatusTable = (output: OutputStream, status: ClusterStatus, nowMs: number): void => {
  const hasBackups = status.members.some(({ backupAtMs }) => backupAtMs !== undefined);
  const headings = [
    'NAME',
    'ROLE',
    'TERM',
    'COMMIT',
    'APPLIED',
    'LAG',
    'KEYS',
    'CONNECTIONS',
    'HEARD',
    ...(hasBackups ? ['BACKUP'] : []),
    'VERSION',
    'AGENTS',
  ];
  new Table(output, headings).write(
    status.members.map((member) => [
      escapeForTerminal(member.name),
      member.role === '' ? 'unknown' : `${escapeForTerminal(member.role)}${drainingSuffix(member)}`,
      String(member.term),
      String(member.commitIndex),
      String(member.appliedIndex),
      String(member.lag),
      String(member.keys),
      String(member.connections),
      heardCell(member, status.serverId),
      ...(hasBackups ? [backupCell(member, status.serverId, nowMs)] : []),
      escapeForTerminal(member.version),
      escapeForTerminal(member.agentsUrl),
    ]),
  );
};

/** Prints a line for each server that is older than the expected version, which is another server's or this command's own. */
const writeOutdatedVersions = (output: OutputStream, status: ClusterStatus): void => {
  const expected = expectedServerVersion(status);
  const isRunByServer = status.members.some(({ version }) => version === expected);
  const expectedText = isRunByServer ? expected : `this command's ${expected}`;
  for (const { name, version } of status.members)
    if (isBehind(version, expected))
      output.write(`${escapeForTerminal(`${name}: version ${version} is behind ${expectedText}`)}\n`);
};

/** Prints the output of `member list`. `answeredBy`: the server whose view it is, if that is known. */
export const writeMembers = (
  output: OutputStream,
  { members, changePending, leader }: MemberList,
  answeredBy: string | undefined,
): void => {
  const leaderName = members.find(({ id }) => id === leader)?.name;
  const change = changePending ? '  a change is in progress' : '';
  const answering = answeredBy === undefined ? '' : `  answered by ${escapeForTerminal(answeredBy)}`;
  output.write(
    `leader ${leaderName === undefined ? 'none' : escapeForTerminal(leaderName)}${answering}${change}\n`,
  );
  const headings = ['ID', 'NAME', 'STANDING', 'WANTED', 'REACHABLE', 'LAG', 'PEERS', 'AGENTS'];
  new Table(output, headings).write(
    members.map((member) => [
      String(member.id),
      escapeForTerminal(member.name),
      `${member.standing}${drainingSuffix(member)}`,
      member.wanted,
      member.reachable ? 'yes' : 'no',
      String(member.lag),
      escapeForTerminal(member.peersAddress),
      escapeForTerminal(member.agentsUrl),
    ]),
  );
  const unreachableNames = members
    .filter(({ reachable }) => !reachable)
    .map(({ name }) => escapeForTerminal(name));
  if (unreachableNames.length > 0 && answeredBy !== undefined)
    output.write(
      `${escapeForTerminal(answeredBy)} is not receiving messages from ${unreachableNames.join(', ')}; the table shows only its view\n`,
    );
};
