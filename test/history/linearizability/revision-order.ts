/**
 * Checks revisions across keys. Revisions are counted for the whole cluster, so they order operations on different keys. A
 * check of each key by itself cannot see that.
 */
import { append } from '../lists.ts';
import type { HistoryOperation, HistoryWrite, HistoryWritten } from '../records.ts';

interface Change {
  readonly source: HistoryOperation;
  readonly key: string;
  readonly revision: number;
}

const writtenOf = (operation: HistoryOperation): readonly HistoryWritten[] => {
  if (operation.kind === 'get' || operation.output === 'unknown') return [];
  if (operation.kind === 'batch') return 'error' in operation.output ? [] : operation.output;
  return 'error' in operation.output ? [] : [operation.output];
};

const writesOf = (operation: HistoryOperation): readonly HistoryWrite[] => {
  if (operation.kind === 'get') return [];
  return operation.kind === 'batch' ? operation.input : [operation.input];
};

const keyOf = (operation: HistoryOperation, at: number): string =>
  operation.kind === 'batch' ? (operation.input[at]?.key ?? '?') : operation.key;

/** The writes that changed something. A write that changed nothing returned the revision of an earlier one. */
const changesOf = (operation: HistoryOperation): Change[] =>
  writtenOf(operation)
    .map((written, at) => ({ written, key: keyOf(operation, at) }))
    .filter(({ written }) => !written.unchanged)
    .map(({ written, key }) => ({ source: operation, key, revision: written.revision }));

const nameOf = ({ source, key }: Change): string => `${source.kind} of ${key} by client ${source.client}`;

const checkUnique = (history: readonly HistoryOperation[]): string | undefined => {
  const owners = new Map<number, Change>();
  for (const operation of history) {
    const changes = changesOf(operation);
    const [first] = changes;
    if (first === undefined) continue;
    const other = changes.find(({ revision }) => revision !== first.revision);
    if (other !== undefined) {
      return `a batch of client ${operation.client} changed ${first.key} at ${first.revision} and ${other.key} at ${other.revision}`;
    }
    const owner = owners.get(first.revision);
    if (owner !== undefined)
      return `both the ${nameOf(owner)} and the ${nameOf(first)} got revision ${first.revision}`;
    owners.set(first.revision, first);
  }
  return undefined;
};

interface Observation {
  readonly atMs: number;
  readonly revision: number;
  readonly what: string;
}

/** The revisions in all answers. Each existed when its answer arrived, or earlier. */
const observations = (history: readonly HistoryOperation[]): Observation[] => {
  const seen: Observation[] = [];
  for (const operation of history) {
    const atMs = operation.returnMs;
    if (atMs === undefined) continue;
    if (operation.kind === 'get') {
      const { output } = operation;
      if (output === 'unknown' || 'error' in output || output.state === 'absent') continue;
      seen.push({
        atMs,
        revision: output.revision,
        what: `get of ${operation.key} by client ${operation.client}`,
      });
      continue;
    }
    for (const [at, { revision }] of writtenOf(operation).entries()) {
      seen.push({
        atMs,
        revision,
        what: `${operation.kind} of ${keyOf(operation, at)} by client ${operation.client}`,
      });
    }
  }
  return seen.sort((a, b) => a.atMs - b.atMs);
};

const checkOrder = (history: readonly HistoryOperation[]): string | undefined => {
  const seen = observations(history);
  const changes = history.flatMap(changesOf).sort((a, b) => a.source.callMs - b.source.callMs);
  let at = 0;
  let greatest: Observation | undefined;
  for (const change of changes) {
    for (let next = seen[at]; next !== undefined && next.atMs < change.source.callMs; next = seen[at]) {
      if (greatest === undefined || next.revision > greatest.revision) greatest = next;
      at += 1;
    }
    if (greatest !== undefined && greatest.revision >= change.revision) {
      return (
        `the ${nameOf(change)}, called at ${change.source.callMs}, got revision ${change.revision}; ` +
        `but revision ${greatest.revision} had been reported before, at ${greatest.atMs}, to the ${greatest.what}`
      );
    }
  }
  return undefined;
};

/** Values that only one batch writes. A read that shows such a value proves that the batch has happened. */
const valuesOfBatches = (history: readonly HistoryOperation[]): Map<string, HistoryOperation> => {
  const writers = new Map<string, HistoryOperation | undefined>();
  for (const operation of history) {
    for (const { key, value } of writesOf(operation)) {
      if (value === undefined) continue;
      const id = JSON.stringify([key, value]);
      writers.set(id, operation.kind === 'batch' && !writers.has(id) ? operation : undefined);
    }
  }
  const batches = new Map<string, HistoryOperation>();
  for (const [id, batch] of writers) if (batch !== undefined) batches.set(id, batch);
  return batches;
};

/** Once a read has shown one value of a batch, later reads must show its other keys at the batch's revision or a later one. */
const checkBatches = (history: readonly HistoryOperation[]): string | undefined => {
  const values = valuesOfBatches(history);
  if (values.size === 0) return undefined;
  // A touch gives a key a later revision with the same value, so touched keys prove nothing.
  const touched = new Set<string>();
  for (const operation of history) {
    for (const { kind, key } of writesOf(operation)) if (kind === 'touch') touched.add(key);
  }
  const gets = history
    .filter((operation) => operation.kind === 'get')
    .sort((a, b) => (a.returnMs ?? Infinity) - (b.returnMs ?? Infinity));
  const first = new Map<HistoryOperation, { revision: number; seenAtMs: number; key: string }>();
  for (const { key, output, returnMs } of gets) {
    if (output === 'unknown' || 'error' in output || output.state !== 'resolved' || touched.has(key))
      continue;
    const batch = values.get(JSON.stringify([key, output.value]));
    if (batch === undefined || first.has(batch)) continue;
    first.set(batch, { revision: output.revision, seenAtMs: returnMs ?? Infinity, key });
  }
  const getsOf = new Map<string, typeof gets>();
  for (const get of gets) append(getsOf, get.key, get);
  for (const [batch, { revision, seenAtMs, key }] of first) {
    // Only resolves: a declare may have found the key declared already, and changed nothing.
    const settled = new Set(
      writesOf(batch)
        .filter(({ kind }) => kind === 'resolve')
        .map((part) => part.key),
    );
    for (const get of [...settled].flatMap((one) => getsOf.get(one) ?? [])) {
      if (get.callMs <= seenAtMs) continue;
      const { output } = get;
      if (output === 'unknown' || 'error' in output || output.state === 'absent') continue;
      if (output.revision < revision) {
        return (
          `a batch of client ${batch.client} was seen at ${key} with revision ${revision}; ` +
          `${get.key}, read after that at ${get.callMs}, was still at ${output.revision}`
        );
      }
    }
  }
  return undefined;
};

/** The first revision that was given twice, or is lower than an earlier one, in words. This also holds across a restore. */
export const checkRevisionsGrow = (history: readonly HistoryOperation[]): string | undefined =>
  checkUnique(history) ?? checkOrder(history);

/** The first problem with the revisions, in words; undefined if there is none. */
export const checkRevisions = (history: readonly HistoryOperation[]): string | undefined =>
  checkRevisionsGrow(history) ?? checkBatches(history);
