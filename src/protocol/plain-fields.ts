/** Protobuf tags and lengths, for the hand-written decoders. These read only "plain" messages: the usual forms, with fields in order. */
import type { StrictReader } from './strict-reader.ts';

/** Returned for messages that the generated code must decode instead. That code also produces the error messages. */
export const notPlain = undefined;

// A tag is the field's number in agent.proto, shifted by three, plus its wire type: 0 for a varint, 2 for a length-delimited field.
export const varintTag = (field: number): number => field << 3;
export const delimitedTag = (field: number): number => (field << 3) | 2;
export const isDelimited = (tag: number): boolean => (tag & 7) === 2;

/** Whether the fields are in ascending order. Only `listTag`, the tag of the message's repeated field, may occur more than once. */
export const isInOrder = (previousTag: number, tag: number, listTag: number): boolean =>
  tag > previousTag || (tag === previousTag && tag === listTag);

/** Reads the next tag. At the message's `end` it returns 0, which is no field's tag. */
export const readTagBefore = (reader: StrictReader, end: number): number =>
  reader.pos < end ? reader.tag() : 0;

/** Returned by `readFieldEnd` for a field that extends past its message. No real field ends at offset 0. */
export const outOfBounds = 0;

/** Reads a field's length prefix, and returns the offset at which the field ends. */
export function readFieldEnd(reader: StrictReader, messageEnd: number): number {
  const length = reader.size();
  const fieldEnd = reader.pos + length;
  return fieldEnd <= messageEnd ? fieldEnd : outOfBounds;
}
