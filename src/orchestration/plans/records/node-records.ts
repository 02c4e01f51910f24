/** The JSON of node records. */
import {
  converted,
  dictionary,
  flag,
  list,
  object,
  optional,
  text,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult, Schema } from '../../../protocol/schemas/index.ts';
import { workKinds, integerFromZero, readJson, encodeValidated, type NodeRecord } from '../model/index.ts';

const names = optional(list(text));
const strings = dictionary(text);

const nodeRecordSchema: Schema<NodeRecord> = converted(
  object({
    version: text,
    // The accepted kinds of orders, without those that this version does not know.
    takes: converted(list(text), (kinds) => workKinds.filter((kind) => kinds.includes(kind))),
    sandboxed: names,
    knows: names,
    runsOwnPatch: flag,
    hasPuppet: flag,
    signed: names,
    classes: optional(text),
    variables: strings,
    facts: optional(strings),
    lacks: names,
    structured: names,
    start: text,
    sessionGraceMs: optional(integerFromZero),
    catalogKey: optional(strings),
    ownSchedule: optional(object({ lastReportMs: optional(integerFromZero) })),
  }),
  (nodeRecord) => {
    // `classes` says where the node gets its Puppet classes. Any value but 'server' is dropped, which means the node itself.
    const { classes, ...rest } = nodeRecord;
    return classes === 'server' ? { ...nodeRecord, classes } : rest;
  },
);

/** Newer versions may add fields to a node record, and kinds of orders. What is unknown is ignored. */
export const readNodeRecord = (value: Uint8Array): RecordReadResult<NodeRecord> =>
  readJson(value, 'the node record', nodeRecordSchema);

export const writeNodeRecord = (nodeRecord: NodeRecord): Uint8Array =>
  encodeValidated('nodeRecord', nodeRecord, readNodeRecord);
