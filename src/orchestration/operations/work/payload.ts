/** The files and secrets of a script or a task, before they are encrypted for its targets. */
import type { Sent } from '../../plans/model/index.ts';

/** What goes to the nodes with a script or a task. */
export interface Payload {
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** The permission bits of a task's files. */
  readonly modes?: ReadonlyMap<string, number>;
  readonly secrets?: NonNullable<Sent['parameters']>;
}
