/** Reads a snapshot with one request for each part, and checks that the parts belong together. */
import { crc32 } from 'node:zlib';
import { FuturestoreError, hasErrorCode, staleSnapshotAdvice } from '../protocol/index.ts';
import type { AnswerBody, SnapshotReadPart } from '../protocol/index.ts';
import type { SnapshotOptions } from './options.ts';
import type { RequestSender } from './request-sender.ts';
import { unexpectedAnswer } from './requests.ts';

const toSnapshotPart = (body: AnswerBody): SnapshotReadPart => {
  if (body.kind !== 'snapshot_part') throw unexpectedAnswer(body, 'snapshot_part');
  return body.part;
};

/** The same in all parts of one snapshot. */
const identityOf = ({ snapshot, clusterId, epoch, revision, index, term }: SnapshotReadPart): string =>
  JSON.stringify([snapshot, clusterId, epoch, revision, index, term]);

/** Requests each part when the caller has taken the one before. */
export async function* readSnapshotParts(
  sender: RequestSender,
  options: SnapshotOptions,
): AsyncGenerator<SnapshotReadPart, void, undefined> {
  let part = await firstPart(sender, options);
  const { snapshot } = part;
  const identity = identityOf(part);
  for (let number = 0; ; number += 1) {
    checkPart(part, number, identity);
    yield part;
    if (part.last) return;
    part = await sender
      .request({ kind: 'snapshot_read', snapshot, part: number + 1 }, toSnapshotPart, options)
      .catch((error: unknown) => {
        throw lostSnapshot(error);
      });
  }
}

const opening = { kind: 'snapshot_read', part: 0 } as const;

async function firstPart(sender: RequestSender, options: SnapshotOptions): Promise<SnapshotReadPart> {
  const stale = options.stale === true;
  try {
    return await sender.request({ ...opening, stale }, toSnapshotPart, options);
  } catch (error) {
    if (!hasErrorCode(error, 'VERSION_NOT_SUPPORTED')) throw error;
    return stale ? sender.request(opening, toSnapshotPart, options) : confirmedFirstPart(sender, options);
  }
}

/**
 * A server of 0.5 sends its own state if it has no leader, and does not say so. But it tells the time only when it has applied all
 * acknowledged writes, so a later snapshot on the same connection has them.
 */
async function confirmedFirstPart(
  sender: RequestSender,
  options: SnapshotOptions,
): Promise<SnapshotReadPart> {
  const confirmedLink = await sender
    .request({ kind: 'clock' }, () => sender.link, options)
    .catch((error: unknown) => {
      if (!hasErrorCode(error, 'UNAVAILABLE') && !hasErrorCode(error, 'TIMED_OUT')) throw error;
      const text = `no majority has confirmed that the server is up to date (${error.message}): ${staleSnapshotAdvice}`;
      throw new FuturestoreError('UNAVAILABLE', text, { cause: error });
    });
  const toConfirmedPart = (body: AnswerBody): SnapshotReadPart => {
    if (sender.link === confirmedLink) return toSnapshotPart(body);
    throw new FuturestoreError(
      'UNAVAILABLE',
      'the connection changed while the snapshot was opened, so it may lack acknowledged writes: read it again',
    );
  };
  return sender.request(opening, toConfirmedPart, options);
}

/** The server does not know the snapshot: it has closed it, or another server has it. A new snapshot may succeed. */
function lostSnapshot(error: unknown): unknown {
  if (!(error instanceof FuturestoreError) || error.code !== 'INVALID_ARGUMENT') return error;
  return new FuturestoreError('UNAVAILABLE', `the snapshot was lost, read it again: ${error.message}`, {
    cause: error,
  });
}

function checkPart(part: SnapshotReadPart, expected: number, identity: string): void {
  if (part.part !== expected || identityOf(part) !== identity) {
    throw new FuturestoreError(
      'PROTOCOL_ERROR',
      `the server sent part ${part.part} of snapshot ${part.snapshot}, but part ${expected} of the current snapshot was expected`,
    );
  }
  if (crc32(part.records) !== part.checksum) {
    throw new FuturestoreError(
      'DATA_DAMAGED',
      `part ${part.part} of the snapshot has a wrong checksum: read the snapshot again; if it fails again, use another server`,
    );
  }
}
