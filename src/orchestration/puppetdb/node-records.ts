/**
 * Computes the node records for nodes without a relay, so that plans can select them.
 *
 * Normally each relay publishes its own node's record. For the other nodes, the bridge does: the process that connects PuppetDB to the
 * store.
 */
import { deleteOperation, resolveOperation } from '../../client/index.ts';
import { nodeGoneAfterMs, nodeRecordKey } from '../../protocol/keys/index.ts';
import { recordContentType, writeNodeRecord } from '../plans/records/index.ts';
import { defaultFacts } from '../plans/model/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import type { AgentFacts, KnownAgent } from './answers.ts';
import type { SeenNodeRecord } from './store-view.ts';

/** Whether the bridge wrote the record. The producer alone does not tell, because a relay may use the same certificate. */
export const isBridgeRecord = (record: SeenNodeRecord | undefined, principal: string): boolean =>
  record?.producer === principal && record.ownSchedule !== undefined;

export interface NodeRecordInputs {
  /** The nodes that PuppetDB knows. */
  readonly agents: readonly (KnownAgent & Partial<AgentFacts>)[];
  /** Whether the bridge's node pattern matches this name. */
  readonly isManaged: (node: string) => boolean;
  /** The records that are in the store now, by node. */
  readonly nodeRecords: ReadonlyMap<string, SeenNodeRecord>;
  /** The bridge's principal. */
  readonly principal: string;
  /** How far PuppetDB's clock is ahead of the cluster's. */
  readonly aheadMs: number;
  /** Cluster time. */
  readonly nowMs: number;
  readonly version: string;
}

/** The writes that bring the node records in line with PuppetDB. */
export const nodeRecordOperations = (inputs: NodeRecordInputs): readonly Operation[] => [
  ...updates(inputs),
  ...deletions(inputs),
];

/** Writes the records that are missing or outdated. */
const updates = ({
  agents,
  nodeRecords,
  principal,
  aheadMs,
  nowMs,
  version,
}: NodeRecordInputs): readonly Operation[] => {
  const operations: Operation[] = [];
  for (const { name, lastReportMs, facts = {} } of agents) {
    // Skip a name that cannot be part of a key.
    if (!isSegment(name)) continue;
    const nodeRecord = nodeRecords.get(name);
    const reportedAtClusterMs =
      lastReportMs === undefined ? undefined : Math.max(0, Math.round(lastReportMs - aheadMs));
    // PuppetDB may know a node for longer than the servers, which have deleted its expired record.
    if (nodeRecord === undefined && nowMs - (reportedAtClusterMs ?? nowMs) >= nodeGoneAfterMs) continue;
    if (!needsWrite(nodeRecord, principal, reportedAtClusterMs, facts)) continue;
    const value = writeNodeRecord({
      version,
      // Such a node accepts only orders to run the Puppet agent.
      takes: ['agent'],
      variables: {},
      facts,
      // A relay puts the id of its process here. Without a relay, a constant takes its place.
      start: 'puppetdb',
      // Marks a node whose Puppet agent decides by itself when it runs.
      ownSchedule: reportedAtClusterMs === undefined ? {} : { lastReportMs: reportedAtClusterMs },
    });
    const condition =
      nodeRecord === undefined ? { ifAbsent: true } : { ifRevision: nodeRecord.revision, supersede: true };
    operations.push(
      resolveOperation(nodeRecordKey(name), value, { contentType: recordContentType, ...condition }),
    );
  }
  return operations;
};

/** Deletes the bridge's own records of nodes that PuppetDB no longer knows. */
const deletions = ({ agents, nodeRecords, principal, isManaged }: NodeRecordInputs): readonly Operation[] => {
  const puppetDbNodes = new Set(agents.map(({ name }) => name));
  const operations: Operation[] = [];
  for (const [node, record] of nodeRecords)
    if (isBridgeRecord(record, principal) && isManaged(node) && !puppetDbNodes.has(node))
      operations.push(deleteOperation(nodeRecordKey(node), { ifRevision: record.revision }));
  return operations;
};

const needsWrite = (
  nodeRecord: SeenNodeRecord | undefined,
  bridgePrincipal: string,
  reportedAtClusterMs: number | undefined,
  facts: AgentFacts['facts'],
): boolean => {
  if (nodeRecord === undefined) return true;
  if (isBridgeRecord(nodeRecord, bridgePrincipal)) return !isUpToDate(nodeRecord, reportedAtClusterMs, facts);
  // A relay's record is replaced only if it has expired and the node has reported to PuppetDB since then. Otherwise a machine that is
  // switched off would reappear.
  const { expiredAtMs } = nodeRecord;
  if (expiredAtMs === undefined || reportedAtClusterMs === undefined) return false;
  return reportedAtClusterMs > expiredAtMs;
};

/** The measured clock offset varies, so a report time must advance by more than this to count as a new report. */
const jitterMs = 1_000;
/** If the report time goes back by more than this, the node's clock was set back, and the record is updated too. */
const setBackMs = 60_000;

const isUpToDate = (
  nodeRecord: SeenNodeRecord,
  reportedAtClusterMs: number | undefined,
  facts: AgentFacts['facts'],
): boolean => {
  const advanceMs = (reportedAtClusterMs ?? 0) - (nodeRecord.ownSchedule?.lastReportMs ?? 0);
  const hasSameFacts = defaultFacts.every((name) => nodeRecord.facts?.[name] === facts[name]);
  const hasSameReportTime = -setBackMs <= advanceMs && advanceMs <= jitterMs;
  return hasSameReportTime && hasSameFacts;
};
