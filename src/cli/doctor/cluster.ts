/** The checks that ask the servers. */
import { isDown, problemOfServer, scopeIn } from '../../dashboard/index.ts';
import { credentialsIn } from '../../lib/certificates/index.ts';
import { probeNode } from '../../orchestration/operations/index.ts';
import { readNodeRecord } from '../../orchestration/plans/records/index.ts';
import { sandboxProblem, type NodeRecord } from '../../orchestration/plans/model/index.ts';
import { hasErrorCode, damagedPrefix, notReadyPrefix, type ClusterStatus } from '../../protocol/index.ts';
import { certificateKey, nodeKey, nodeRecordKey, ordersOfNodePattern } from '../../protocol/keys/index.ts';
import { nodeWrittenKeys, parsePrincipal } from '../../protocol/scopes/index.ts';
import { readOrderSettings } from '../../relay/index.ts';
import { validityProblem } from '../access/certificate-advice.ts';
import { isTooOld, leaderOf } from '../command/output.ts';
import { isBehind, newestOf } from '../command/version-order.ts';
import { clockDifferenceMsMax } from '../daemons/server-warnings.ts';
import type { Connection } from './connections.ts';
import { failed, ok, problemsOrOk, skipped, unknown, warning, type Finding } from './findings.ts';

export const nodeOf = (principal: string): string => parsePrincipal(principal)?.name ?? principal;

/** Undefined if the profile may not see it, like that of an ordinary node. */
export const statusIfAllowed = ({ client, timeoutMs }: Connection): Promise<ClusterStatus | undefined> =>
  client.status({ timeoutMs }).catch((error: unknown) => {
    if (hasErrorCode(error, 'PERMISSION_DENIED')) return undefined;
    throw error;
  });

const checkMember = (member: ClusterStatus['members'][number]): readonly Finding[] => {
  const { name, role, warnings = [] } = member;
  if (isTooOld(member)) return warnings.map((text) => failed(`${name}: ${text}`));
  const problem = problemOfServer(member);
  const hasReported = role !== '';
  const findings = warnings.map((text) =>
    ([notReadyPrefix, damagedPrefix].some((prefix) => text.startsWith(prefix)) ? failed : warning)(
      `${name}: ${text}`,
    ),
  );
  if (problem !== undefined) {
    const text = `${name}: ${problem}: run futurestore doctor there`;
    findings.push(isDown(member) ? failed(text) : warning(text));
  } else if (!hasReported) {
    findings.push(unknown(`${name} has not reported its status: run futurestore doctor there`));
  }
  return findings;
};

export const checkStatus = (status: ClusterStatus): readonly Finding[] => {
  const leader = leaderOf(status);
  const advice = status.members.some(isTooOld)
    ? ''
    : ': start a majority of the servers, and check their peer ports';
  const leaderFinding =
    leader === undefined ? failed(`there is no leader${advice}`) : ok(`${leader.name} is the leader`);
  return [leaderFinding, ...status.members.flatMap(checkMember)];
};

export const checkClock = async (
  { client, timeoutMs }: Connection,
  now: () => number,
): Promise<readonly Finding[]> => {
  const beforeMs = now();
  const clusterMs = await client.clock({ timeoutMs }).catch((error: unknown) => {
    if (hasErrorCode(error, 'TIMED_OUT') || hasErrorCode(error, 'UNAVAILABLE')) return undefined;
    throw error;
  });
  if (clusterMs === undefined)
    return [
      failed(
        'cluster time is unavailable, because no majority of the servers responds: see futurestore status',
      ),
    ];
  // The server read its clock at some point during the request, so any time from the request's start to its end is correct.
  const aheadMs = beforeMs - clusterMs;
  const behindMs = clusterMs - now();
  const differenceMs = Math.max(0, aheadMs, behindMs);
  const seconds = Math.round(differenceMs / 1000);
  if (differenceMs < clockDifferenceMsMax) return [ok(`the clock differs from cluster time by ${seconds} s`)];
  return [
    failed(
      `the clock is ${seconds} s ${aheadMs > 0 ? 'ahead of' : 'behind'} cluster time, so one of them is wrong: check this clock with timedatectl. If it is right, futurestore status on an administrator's machine says how to correct cluster time`,
    ),
  ];
};

/** Asks for the relay's permissions instead of trying them, which would write. */
export const checkPermissions = async ({
  client,
  server: { principal },
  timeoutMs,
}: Connection): Promise<readonly Finding[]> => {
  const scope = scopeIn((await client.rights({ timeoutMs })).document, principal);
  if (scope === undefined) return [unknown(`the server did not report the permissions of ${principal}`)];
  const node = nodeOf(principal);
  const writtenKeys = ['run', ...nodeWrittenKeys].map((suffix) => nodeKey(node, suffix));
  const neededPermissions = [
    { verb: 'declare', patterns: writtenKeys },
    { verb: 'resolve', patterns: writtenKeys },
    { verb: 'subscribe', patterns: [ordersOfNodePattern(node)] },
  ] as const;
  const problems = neededPermissions.flatMap(({ verb, patterns }) => {
    const denied = patterns.filter((pattern) => !scope.allowsPattern(verb, pattern));
    return denied.length === 0
      ? []
      : failed(
          `${principal} may not ${verb} ${denied.join(', ')}: run futurestore acl upgrade, or correct its policy`,
        );
  });
  return problemsOrOk(
    problems,
    `${principal} may receive orders, and report its results, runs, waits and turns`,
  );
};

export const fetchNodeRecord = async (
  { client, timeoutMs }: Connection,
  node: string,
): Promise<NodeRecord> => {
  const value = (await client.get(nodeRecordKey(node), { timeoutMs }))?.value;
  if (value === undefined)
    throw new Error(
      `no relay has registered as ${node}: check the name with futurestore nodes, and start its relay`,
    );
  const read = readNodeRecord(value);
  if (read.ok) return read.value;
  throw new Error(`${read.problem}: restart the relay of ${node}`);
};

/** Warns of the certificate that the node's relay has published, which works for an offline node too. A relay with a token has none. */
export const checkNodeCertificate = async (
  { client, timeoutMs }: Connection,
  node: string,
  nowMs: number,
): Promise<readonly Finding[]> => {
  let future;
  try {
    future = await client.get(certificateKey(node), { timeoutMs });
  } catch (error) {
    if (!hasErrorCode(error, 'PERMISSION_DENIED')) throw error;
    return [skipped(`you may not read ${certificateKey(node)}: run futurestore doctor on ${node}`)];
  }
  const facts = credentialsIn(new TextDecoder().decode(future?.value))[0]?.facts;
  const problem = facts && validityProblem(facts, nowMs, `to ${node}`);
  return problem === undefined ? [] : [warning(`the certificate of ${node} ${problem}`)];
};

/**
 * Checks that the node accepts the configured kinds of orders, and sends it a test order. `profile`: the relay's, if it is local.
 * `notAllowed`: the finding if the connection may not give orders.
 */
export const checkOrder = async (
  connection: Connection,
  node: string,
  profile: string | undefined,
  notAllowed: readonly Finding[],
): Promise<readonly Finding[]> => {
  const record = await fetchNodeRecord(connection, node);
  const acceptedKinds = record.takes;
  const configuredKinds = profile === undefined ? [] : (readOrderSettings(profile)?.take ?? []);
  const missing = configuredKinds.filter((kind) => !acceptedKinds.includes(kind));
  if (missing.length > 0)
    return [
      failed(
        `the relay does not accept ${missing.join(', ')} orders, although its profile does: check that its state directory is private, restart it, and see journalctl -u futurestore-relay`,
      ),
    ];
  if (record.sandboxed !== undefined) return [failed(sandboxProblem(node, record.sandboxed))];
  // A node without a relay runs Puppet on its own schedule.
  const hasNoRelay = record.ownSchedule !== undefined;
  if (acceptedKinds.length === 0 || hasNoRelay)
    return [
      profile === undefined
        ? warning(`${node} accepts no orders: if it should, run futurestore doctor there`)
        : skipped(`${node} accepts no orders`),
    ];
  const probe = await probeNode(connection, node, record);
  switch (probe.kind) {
    case 'executed':
      return [ok(`${node} executed an order that changes nothing`)];
    case 'declined':
      return [
        ok(`${node} received an order, and answered it`),
        skipped(
          `${node} started no process, because its profile does not allow the command true: try one of its own orders (${acceptedKinds.join(', ')}) with --noop`,
        ),
      ];
    case 'too_old':
      return [unknown(`the relay of ${node} is too old for the test order: upgrade it`)];
    case 'not_permitted':
      return [ok(`${node} has registered for ${acceptedKinds.join(', ')} orders`), ...notAllowed];
    case 'failed':
      return [
        failed(`the test order failed (${probe.cause}): see journalctl -u futurestore-relay on ${node}`),
      ];
    default:
      return probe satisfies never;
  }
};

interface Versions {
  readonly command: string;
  readonly relay: string | undefined;
  readonly servers: readonly { readonly name: string; readonly version: string }[];
}

/** `newestOf` ignores invalid versions, and returns '' if none is left. */
const isValidVersion = (version: string): boolean => newestOf([version]) !== '';

export const checkVersions = ({ command, relay, servers }: Versions): readonly Finding[] => {
  const programs = [{ name: 'this command', version: command, isServer: false }];
  if (relay !== undefined) programs.push({ name: 'the relay', version: relay, isServer: false });
  for (const { name, version } of servers) programs.push({ name, version, isServer: true });
  const newest = newestOf(programs.map(({ version }) => version));
  const problems = programs.flatMap(({ name, version, isServer }) => {
    if (!isValidVersion(version))
      return unknown(`${name} has not reported its version: check that it is running`);
    if (isServer && relay !== undefined && isBehind(version, relay))
      return warning(
        `${name} runs ${version}, but a relay (${relay}) must not be newer than its servers: upgrade ${name}`,
      );
    if (isBehind(version, newest))
      return warning(`${name} runs ${version}, which is behind ${newest}: upgrade it`);
    if (version !== newest)
      return warning(`${name} runs ${version}, a different build than ${newest}: install the same one`);
    return [];
  });
  return problemsOrOk(problems, `${newest}: ${programs.map(({ name }) => name).join(', ')}`);
};
