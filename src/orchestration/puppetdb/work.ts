/** Which orders a node without a relay can carry out. */
import type { Order } from '../plans/model/index.ts';

/** A regular run of `puppet agent`. */
export interface AgentRun {
  /** Cluster time. */
  readonly beginByMs: number;
  readonly timeoutMs: number;
  readonly environment?: string;
}

/** The Puppet run that an order requests, or why the node cannot execute it. As on a relay, the message starts with the node's name. */
export const agentRunOf = (node: string, { work, noop, beginByMs, timeoutMs }: Order): AgentRun | string => {
  const cannot = (what: string): string =>
    `${node} has no relay, and runs the Puppet agent on its own schedule: ${what}`;
  if (work.kind === 'apply') return cannot('it cannot be ordered to apply classes or catalogs');
  if (work.kind === 'restart' || work.kind === 'reboot')
    return cannot('it cannot be ordered to restart anything');
  if (work.kind === 'update') return cannot('there is nothing to update');
  if (work.kind === 'file') return cannot('it cannot transfer files');
  if (work.kind !== 'agent') return cannot('it cannot run a command, a script or a task');
  if (work.onlyCompile === true) return cannot('it cannot be ordered to compile a catalog');
  if (work.tags.length > 0) return cannot('its Puppet runs cannot be limited to tags');
  if (noop) return cannot('its Puppet runs cannot be switched to noop');
  return { beginByMs, timeoutMs, ...(work.environment !== undefined && { environment: work.environment }) };
};
