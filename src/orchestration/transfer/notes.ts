/**
 * Notes: the JSON control messages between a node and the caller, the program that gave it an order and stays connected. They share a
 * channel with raw data. An order has these phases, each only if its work needs it:
 *
 *   line      caller: `line`, with the shell command to run
 *   upload    node: `ready`; caller: a tree, unless the node has it already
 *   program   caller: data for stdin, then `input_end`; node: data and stderr
 *   download  node: `size`; caller: `ready`; node: a tree
 *   end       node: `exit`; caller: `verdict`. Only if the caller gets output or files
 *
 * A tree is an `entry` for each directory and file, each file followed by its data, and then `tree_end`. In a download, `discard`
 * withdraws the last file, which changed while it was sent.
 */
import {
  byKind,
  flag,
  object,
  oneOf,
  optional,
  readRecord,
  text,
  wholeNumber,
} from '../../protocol/schemas/index.ts';
import { newFrame, payloadBytesMax } from './channel.ts';
import type { Channel, Message, MessageType } from './channel.ts';
import { TransferError } from './errors.ts';

/** The outcome that the caller asks the node to report for the finished work. It cannot turn a failure into a success. */
export interface Verdict {
  readonly outcome?: 'changed' | 'unchanged' | 'failed';
  readonly cause?: string;
  /** Where the caller has saved a download. */
  readonly path?: string;
}

export interface Entry {
  /** Relative to the tree's root, whose own path is empty. Each character stands for one byte, because names need not be UTF-8. */
  readonly path: string;
  readonly mode: number;
  readonly isDirectory?: true;
}

type Note =
  | { readonly kind: 'line'; readonly line: string }
  | { readonly kind: 'ready'; readonly isUnchanged?: true }
  | { readonly kind: 'size'; readonly bytes: number }
  | ({ readonly kind: 'entry' } & Entry)
  | { readonly kind: 'tree_end'; readonly sum?: string }
  | { readonly kind: 'discard' }
  | { readonly kind: 'input_end' }
  | { readonly kind: 'exit'; readonly exitCode?: number }
  | ({ readonly kind: 'verdict' } & Verdict);

const noteSchema = byKind<Note>({
  line: object({ kind: oneOf(['line']), line: text }),
  ready: object({ kind: oneOf(['ready']), isUnchanged: flag }),
  size: object({ kind: oneOf(['size']), bytes: wholeNumber(0) }),
  entry: object({ kind: oneOf(['entry']), path: text, mode: wholeNumber(0), isDirectory: flag }),
  tree_end: object({ kind: oneOf(['tree_end']), sum: optional(text) }),
  discard: object({ kind: oneOf(['discard']) }),
  input_end: object({ kind: oneOf(['input_end']) }),
  exit: object({ kind: oneOf(['exit']), exitCode: optional(wholeNumber(0)) }),
  verdict: object({
    kind: oneOf(['verdict']),
    outcome: optional(oneOf(['changed', 'unchanged', 'failed'])),
    cause: optional(text),
    path: optional(text),
  }),
});

/** Copies the bytes, so the caller may reuse them. */
export const sendBytes = async (channel: Channel, type: MessageType, bytes: Uint8Array): Promise<void> => {
  for (let at = 0; at < bytes.length; at += payloadBytesMax) {
    const part = bytes.subarray(at, at + payloadBytesMax);
    const { frame, payload } = newFrame(part.length);
    payload.set(part);
    await channel.send(type, frame);
  }
};

export const sendNote = async (channel: Channel, sent: Note): Promise<void> => {
  const bytes = Buffer.from(JSON.stringify(sent));
  if (bytes.length > payloadBytesMax)
    throw new TransferError(`the ${sent.kind} has ${bytes.length} bytes: the limit is ${payloadBytesMax}`);
  await sendBytes(channel, 'note', bytes);
};

type NoteOf<Kind> = Extract<Note, { readonly kind: Kind }>;

const hasKind = <Kind extends Note['kind']>(
  received: Note,
  kinds: readonly Kind[],
): received is NoteOf<Kind> => kinds.some((kind) => kind === received.kind);

/** Throws unless the message is a note of one of these kinds. */
export const readNote = <Kind extends Note['kind']>(
  { type, parts }: Message,
  ...kinds: readonly Kind[]
): NoteOf<Kind> => {
  const limits = { what: 'the note', bytesMax: payloadBytesMax, depthMax: 4 };
  const read = type === 'note' ? readRecord(Buffer.concat(parts), limits, noteSchema) : undefined;
  if (read?.ok === true && hasKind(read.value, kinds)) return read.value;
  throw new TransferError(`the other end sent an unexpected message instead of ${kinds.join(' or ')}`);
};

export const expectNote = async <Kind extends Note['kind']>(
  channel: Channel,
  kind: Kind,
): Promise<NoteOf<Kind>> => readNote(await channel.receive(), kind);
