/** Keeps private output out of records that outlive a run, or that have other readers. */
import type { Plan, Step } from '../plan.ts';

const isPrivate = ({ work }: Step): boolean => {
  if (work.kind !== 'command' && work.kind !== 'script') return false;
  const { raw, line, input } = work.attached ?? {};
  return raw === true || line === true || input === true;
};

/**
 * Whether the output is only for the client that sent the order: it was streamed to that client (`raw`, as for Bolt), or could repeat the
 * shell line or input that the client streamed to the node.
 */
export const hasPrivateOutput = ({ steps }: Plan): boolean => steps.some(isPrivate);

/** A cause quotes output only after a colon, as in 'exited with code 1: disk full'. */
export const withoutQuotedOutput = (cause: string): string => cause.split(': ', 1)[0] ?? '';

/** The part of a run's, step's or node's cause that may be stored. A stored cause can quote even private output. */
export const publicCause = (plan: Plan, cause: string): string =>
  hasPrivateOutput(plan) ? withoutQuotedOutput(cause) : cause;
