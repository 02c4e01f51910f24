/** The JSON of the other data that selectors use besides node records: groups, classes and PuppetDB answers. */
import type { Future } from '../../../protocol/index.ts';
import { groupOfKey, nodeOfKey } from '../../../protocol/keys/index.ts';
import { list, object, optional, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { readJson, encodeValidated, type KnownNode } from '../model/index.ts';
import { readNodeRecord } from './node-records.ts';

export interface Group {
  /** Selectors as on a command line: a name, a pattern, or an expression such as `role=web and not db1`. */
  readonly nodes: readonly string[];
}

const groupSchema = object({ nodes: list(text, 1) });

/** Newer versions may add fields, so unknown ones are ignored. */
const readGroup = (value: Uint8Array): RecordReadResult<Group> => readJson(value, 'the group', groupSchema);

/** Throws INVALID_ARGUMENT if it is too large. */
export const writeGroup = (group: Group): Uint8Array => encodeValidated('group', group, readGroup);

/** PuppetDB's answer. It has exactly one of these fields. */
export interface ChosenNodes {
  readonly nodes?: readonly string[];
  /** Why the query failed. */
  readonly problem?: string;
}

const chosenNodes = object({ nodes: optional(list(text)), problem: optional(text) });

export const readChosenNodes = (value: Uint8Array): RecordReadResult<ChosenNodes> =>
  readJson(value, 'the answer', chosenNodes);

/** Throws INVALID_ARGUMENT if it is too large. */
export const writeChosenNodes = (answer: ChosenNodes): Uint8Array =>
  encodeValidated('answer', answer, readChosenNodes);

const readClasses = (value: Uint8Array): RecordReadResult<readonly string[]> =>
  readJson(value, 'the list of classes', list(text));

type Stored = Pick<Future, 'key' | 'value'>;

/** By the name of a node or a group. Records that this version can't read are skipped. */
const byName = <T>(
  futures: readonly Stored[],
  nameOf: (key: string) => string | undefined,
  read: (value: Uint8Array) => RecordReadResult<T>,
): ReadonlyMap<string, T> =>
  new Map(
    futures.flatMap(({ key, value }) => {
      const record = value && read(value);
      return record?.ok === true ? [[nameOf(key) ?? '', record.value] as const] : [];
    }),
  );

/** The selectors of all groups, from their futures. */
export const groupsIn = (futures: readonly Stored[]): ReadonlyMap<string, readonly string[]> =>
  new Map([...byName(futures, groupOfKey, readGroup)].map(([name, { nodes }]) => [name, nodes]));

/** The classes of all nodes, from their futures. */
export const classesIn = (futures: readonly Stored[]): ReadonlyMap<string, readonly string[]> =>
  byName(futures, nodeOfKey, readClasses);

/** All nodes, from their node records. Expired records are skipped. A node with an unreadable record has only its name. */
export const nodesIn = (nodeRecords: readonly (Stored & Pick<Future, 'state'>)[]): readonly KnownNode[] =>
  nodeRecords
    .filter(({ state }) => state !== 'expired')
    .map(({ key, value }) => {
      const name = nodeOfKey(key) ?? '';
      const nodeRecord = value && readNodeRecord(value);
      return nodeRecord?.ok === true ? { name, nodeRecord: nodeRecord.value } : { name };
    });
