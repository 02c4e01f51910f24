/**
 * Finds the SELinux denials of the last day that concern Futurestore, in the audit log. Each line of that log is a record, such as:
 *
 *     type=AVC msg=audit(1798319405.123:456): avc:  denied  { write } for comm="node" name="relay.sock" tclass=sock_file permissive=0
 */
import { open, readdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { dayMs } from '../../lib/values/index.ts';
import { failed, problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';
import { mayExist, optionalText } from './machine.ts';

const shownMax = 5;
const advice =
  'explain it with ausearch -m avc,user_avc,selinux_err -ts yesterday | audit2why, and fix wrong file labels with restorecon -R';

/**
 * Matches Futurestore's name and default socket. `(urestore)` is not a typo: until a service's process executes the program, it has the
 * last eight characters of the program's name.
 */
const ourNames = /futurestore|comm="\(urestore\)"|relay\.sock/;
const defaultPorts = new Set([7421, 7431, 7441, 7480]);
/** A lower port, such as a load balancer's 443, is also that of unrelated programs. */
const ownPortMin = 1024;
/** These denials are only warnings, because other software also uses Node.js and Puppet. */
const possiblyOurs = /comm="(node|(node-)?MainThread|puppet)"|scontext=\S*:puppet/;

/** The time in seconds and a serial number. All records of one event have the same id. */
const eventIdPattern = /audit\(([\d.]+):\d+\)/;
const denialPattern = /avc: +denied|type=SELINUX_ERR/;
/** The parts of a denial that are shown: the permissions in braces, and some of the `name=value` fields. */
const shownPartsPattern = /\{[^}]*\}|\b(op|comm|path|name|src|dest|(s|t|old|new)context|tclass)=[^\s']+/g;

/** What this machine's settings name. */
interface Configured {
  readonly ports: readonly number[];
  readonly socket?: string | undefined;
}

interface Denial {
  readonly atMs: number;
  readonly text: string;
  readonly isEnforced: boolean;
}

/** The records of one system call. Often only its SYSCALL record has the program's path. */
interface AuditEvent {
  readonly denials: Denial[];
  /** The records from the first denial on, which show whom it concerns. */
  records: string;
}

const denialOf = (line: string, atMs: number): Denial => ({
  atMs,
  text: line.match(shownPartsPattern)?.join(' ') ?? '',
  isEnforced: !line.includes('permissive=1'),
});

/** Adds a record to its event. An event is collected only from its first denial on. */
const addRecord = (events: Map<string, AuditEvent>, id: string, line: string, atMs: number): void => {
  const isDenial = denialPattern.test(line);
  if (!isDenial && !events.has(id)) return;
  const event = events.get(id) ?? { denials: [], records: '' };
  if (isDenial) event.denials.push(denialOf(line, atMs));
  // Drop the working directory and the host name, which could match `ourNames` for an unrelated program.
  if (!line.includes('type=CWD')) event.records += `${line.replace(/^node=\S+/, '')}\n`;
  events.set(id, event);
};

interface RecentLog {
  /** Whether there are any records, denials or not. */
  readonly hasRecords: boolean;
  readonly deniedEvents: readonly AuditEvent[];
}

const emptyLog: RecentLog = { hasRecords: false, deniedEvents: [] };

const readLogSince = async (log: string, sinceMs: number): Promise<RecentLog> => {
  const events = new Map<string, AuditEvent>();
  let hasRecords = false;
  for (const name of await readdir(dirname(log))) {
    const file = join(dirname(log), name);
    const isLogOrRotatedCopy = name.replace(/\.\d+$/, '') === basename(log);
    if (!isLogOrRotatedCopy || (await stat(file)).mtimeMs < sinceMs) continue;
    for await (const line of (await open(file)).readLines()) {
      const match = eventIdPattern.exec(line);
      if (match === null) continue;
      const [id, seconds] = match;
      const atMs = Number(seconds) * 1000;
      if (atMs < sinceMs) continue;
      hasRecords = true;
      addRecord(events, id, line, atMs);
    }
  }
  return { hasRecords, deniedEvents: [...events.values()] };
};

/** The event's denials, if it may concern Futurestore. Those that are not failures are warnings. */
const relevantDenials = (
  { denials, records }: AuditEvent,
  { ports, socket }: Configured,
): (Denial & { readonly isFailure: boolean })[] => {
  const deniedPorts = [...records.matchAll(/\b(?:src|dest)=(\d+)\b/g)]
    .map(([, port]) => Number(port))
    .filter((port) => defaultPorts.has(port) || ports.includes(port));
  const isOurSocket =
    socket !== undefined &&
    [`name="${basename(socket)}"`, `path="${socket}"`].some((field) => records.includes(field));
  const isOurs = ourNames.test(records) || isOurSocket || deniedPorts.some((port) => port >= ownPortMin);
  if (!isOurs && deniedPorts.length === 0 && !possiblyOurs.test(records)) return [];
  return denials.map((denial) => ({ ...denial, isFailure: denial.isEnforced && isOurs }));
};

/** One finding for each distinct denial: failures first, and then the newest. */
const denialFindings = (events: readonly AuditEvent[], configured: Configured): Finding[] => {
  const denials = events
    .flatMap((event) => relevantDenials(event, configured))
    .sort((one, other) => Number(other.isFailure) - Number(one.isFailure) || other.atMs - one.atMs);
  const distinct = new Map<string, Finding>();
  for (const { text, atMs, isEnforced, isFailure } of denials) {
    if (distinct.has(text)) continue;
    const message = `SELinux ${isEnforced ? 'denied' : 'would have denied'} ${text}, last at ${new Date(atMs).toISOString()}: ${advice}`;
    distinct.set(text, isFailure ? failed(message) : warning(message));
  }
  const findings = [...distinct.values()].slice(0, shownMax);
  if (distinct.size > shownMax) findings.push(warning(`the audit log has ${distinct.size - shownMax} more`));
  return findings;
};

const auditLogPath = (root: string): string => {
  const settings = optionalText(`${root}/etc/audit/auditd.conf`);
  const configuredPath = /^log_file\s*=\s*(\S+)/m.exec(settings)?.[1];
  return root + (configuredPath ?? '/var/log/audit/audit.log');
};

const isAuditdRunning = (root: string): boolean =>
  mayExist(`${root}/run/auditd.pid`) || mayExist(`${root}/run/audit/auditd.pid`);

/** Only tests set `root`. */
export const checkSelinux = async (
  nowMs: number,
  configured: Configured,
  root = '',
): Promise<readonly Finding[]> => {
  const enforce = optionalText(`${root}/sys/fs/selinux/enforce`).trim();
  if (enforce === '') return [skipped('SELinux is not enabled')];
  const mode = `SELinux is ${enforce === '1' ? 'enforcing' : 'permissive'}`;
  const log = auditLogPath(root);
  const { hasRecords, deniedEvents } = mayExist(log) ? await readLogSince(log, nowMs - dayMs) : emptyLog;
  const isRecording = hasRecords && isAuditdRunning(root);
  const findings = denialFindings(deniedEvents, configured);
  if (!isRecording)
    findings.push(
      unknown(`${mode}, but auditd is not writing ${log}: start it, or search with journalctl --grep avc:`),
    );
  return problemsOrOk(findings, `${mode}, and ${log} has no denial for Futurestore from the last 24 hours`);
};
