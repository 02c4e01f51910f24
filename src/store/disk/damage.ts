/** The errors for a damaged data directory or snapshot file, and for files that cannot be read. */
import type { FileProblem } from '../../lib/leveldb/index.ts';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError, lostDataAdvice } from '../../protocol/index.ts';

/** Makes the error for damage in one place, as `damaged` and `damagedFile` do. */
export type Damage = (what: string, cause?: unknown) => FuturestoreError;

/** The message advises the operator of a server that cannot start. A running server reports only `what`. */
export class DamagedDirectoryError extends FuturestoreError {
  readonly what: string;

  constructor(where: string, what: string, cause: unknown) {
    super(
      'DATA_DAMAGED',
      `The data in ${where} is damaged: ${what}. ${lostDataAdvice}`,
      cause === undefined ? undefined : { cause },
    );
    this.what = what;
  }
}

/** `where` is the directory. `what` says what is damaged, for example "log entry 1234 has a wrong checksum". */
export const damaged = (where: string, what: string, cause?: unknown): FuturestoreError =>
  new DamagedDirectoryError(where, what, cause);

/** For an error from LevelDB's iterators. Returns it unchanged unless it reports damage. */
export const levelReadError = (where: string, error: unknown): unknown =>
  codeOf(error) === 'LEVEL_CORRUPTION'
    ? damaged(where, `LevelDB reports "${errorMessage(error)}"`, error)
    : error;

/** An error of the operating system is never damage: the operator would discard good data. */
export const unusableFile = ({ isPermission, message }: FileProblem): FuturestoreError =>
  new FuturestoreError(isPermission ? 'CONFIGURATION_INVALID' : 'UNAVAILABLE', message);

/** For a snapshot that is being received. This server's own data is not affected. */
export const damagedTransfer: Damage = (what, cause) =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The received snapshot is damaged: ${what}. If that happens again, check the server that has sent it.`,
    cause === undefined ? undefined : { cause },
  );

/** For a snapshot file. It is only a copy, so no server has to be replaced. */
export const damagedFile = (path: string, what: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError(
    'DATA_DAMAGED',
    `The snapshot file ${path} is damaged: ${what}. Use another copy of it, or another snapshot.`,
    cause === undefined ? undefined : { cause },
  );
