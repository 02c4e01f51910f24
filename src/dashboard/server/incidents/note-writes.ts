/** Writes and removes the viewer's note on an incident. On a group of offline nodes, each member gets the note. */
import { deleteOperation, resolveOperation, type Client, type Operation } from '../../../client/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { noteLengthMax, type ActionRequest } from '../../models/index.ts';
import { noteKey, type NoteValue } from '../history/records.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { coverageOf, formerNotesOf, formerOfflineId, nodesOf } from './notes.ts';
import { findIncident, membersOf } from './offline-groups.ts';

interface Author {
  readonly client: Pick<Client, 'batch'>;
  /** As `realm:name`. */
  readonly principal: string;
  readonly snapshot: Snapshot;
  /** Cluster time. */
  nowMs(): number;
}

const timeoutMs = 30_000;
const notesPerBatch = 100;

export const writeNote = async (
  author: Author,
  {
    incident: id,
    isOnIt,
    text: typedText,
    forMs,
    nodeCount = Infinity,
  }: Extract<ActionRequest, { name: 'note' }>,
): Promise<string> => {
  const text = typedText.trim();
  const length = Array.from(text).length;
  if (length > noteLengthMax)
    throw new Error(
      `Nothing was saved. The note has ${length} characters, and the limit is ${noteLengthMax}.`,
    );
  const incident = findIncident(author.snapshot, id);
  if (incident === undefined) throw new Error('Nothing was saved, because the incident is not active.');
  if (forMs > 0 && nodesOf(incident).length > nodeCount)
    throw new Error(
      'Nothing was saved, because the incident affects more nodes now. Go back and look at it again.',
    );

  const note = { isOnIt, text, ...(forMs > 0 && { snoozedUntilMs: Math.round(author.nowMs()) + forMs }) };
  const name = principalDisplayName(author.principal);
  const writes = membersOf(incident).map((member) => {
    const json: NoteValue = { ...note, ...coverageOf(member) };
    return resolveOperation(noteKey(member.id, name), { json }, { supersede: true });
  });
  await writeAll(author, writes);
  return forMs > 0 ? 'The incident is snoozed for all viewers.' : 'Your note is visible to all viewers.';
};

export const removeNote = async (author: Author, id: string): Promise<string> => {
  const { snapshot } = author;
  const name = principalDisplayName(author.principal);
  const incident = findIncident(snapshot, id);
  const members = incident === undefined ? [] : membersOf(incident);
  const ids = incident === undefined ? [id] : members.map((member) => member.id);
  const hasFormerNote = members.some((member) =>
    formerNotesOf(snapshot, member).some(({ who }) => who === name),
  );
  if (hasFormerNote) ids.push(formerOfflineId);
  await writeAll(
    author,
    ids.map((one) => deleteOperation(noteKey(one, name))),
  );
  return 'Your note was removed.';
};

const writeAll = async ({ client }: Author, operations: readonly Operation[]): Promise<void> => {
  for (let from = 0; from < operations.length; from += notesPerBatch)
    await client.batch(operations.slice(from, from + notesPerBatch), { timeoutMs });
};
