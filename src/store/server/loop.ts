import type { Message, Raft, SoftState } from '../raft/index.ts';
import type { Written } from './state/disk-writer.ts';

/** What the components need from the server's loop. */
export interface Loop {
  /** Raft's current role, term and leader. */
  readonly raftState: () => SoftState;
  readonly isRunning: () => boolean;
  readonly stepRaft: (input: Parameters<Raft['step']>[0]) => void;
  /** A received snapshot is on disk beside the current state, and raft has to decide whether to install it. */
  readonly snapshotStaged: (message: Extract<Message, { kind: 'install_snapshot' }>) => void;
  /** A disk write has finished. */
  readonly onWritten: (written: Written) => void;
  /** Asks for another iteration. */
  readonly schedule: () => void;
  /** Runs work that does not come from an iteration. An exception in it ends the server. */
  readonly guard: (work: () => void) => void;
  /** Stops the server without ending the process. */
  readonly halt: () => void;
  readonly fatal: (error: unknown) => void;
}
