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
import type { Read, Schema } from '../../../protocol/schemas/index.ts';
import type { NodeCard } from '../node-card.ts';
import { workKinds } from '../work.ts';
import { fromZero, readJson, written } from './json.ts';

const names = optional(list(text));
const strings = dictionary(text);

const nodeCard: Schema<NodeCard> = converted(
  object({
    version: text,
    takes: converted(list(text), (kinds) => workKinds.filter((kind) => kinds.includes(kind))),
    knows: names,
    runsOwnPatch: flag,
    signed: names,
    classes: optional(text),
    variables: strings,
    facts: optional(strings),
    lacks: names,
    structured: names,
    start: text,
    sessionGraceMs: optional(fromZero),
    catalogKey: optional(strings),
    ownSchedule: optional(object({ lastReportMs: optional(fromZero) })),
  }),
  (card) => {
    const { classes, ...rest } = card;
    return classes === 'server' ? { ...card, classes } : rest;
  },
);

/** Newer versions may add fields to a card, and kinds of orders. What is unknown is ignored. */
export const readNodeCard = (value: Uint8Array): Read<NodeCard> =>
  readJson(value, 'the node record', nodeCard);

export const writeNodeCard = (card: NodeCard): Uint8Array => written('card', card, readNodeCard);
