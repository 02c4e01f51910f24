/** Which orders a node without a relay can carry out, and their outcomes. */
import type { Order, OrderResult } from '../plans/index.ts';
import type { Report } from './answers.ts';

/** A run of `puppet agent` as the node does it anyway. */
export interface AgentRun {
  /** Cluster time. */
  readonly beginByMs: number;
  readonly timeoutMs: number;
  readonly environment?: string;
}

/** Or why the node can't do it. `node` must begin every sentence about it, as the results of relays do. */
export const agentRunOf = (node: string, { work, noop, beginByMs, timeoutMs }: Order): AgentRun | string => {
  const cannot = (what: string): string =>
    `${node} has no relay, and runs the Puppet agent on its own schedule: ${what}`;
  if (work.kind === 'apply') return cannot('it cannot be ordered to apply classes or catalogs');
  if (work.kind === 'restart' || work.kind === 'reboot')
    return cannot('it cannot be ordered to restart anything');
  if (work.kind === 'update') return cannot('there is nothing to update');
  if (work.kind === 'file') return cannot('it cannot transfer files');
  if (work.kind !== 'agent') return cannot('it cannot run a command, a script or a task');
  if (work.tags.length > 0) return cannot('its Puppet runs cannot be limited to tags');
  if (noop) return cannot('its Puppet runs cannot be switched to noop');
  return { beginByMs, timeoutMs, ...(work.environment !== undefined && { environment: work.environment }) };
};

/** How long a report may be on its way to PuppetDB. */
const deliveryMs = 60_000;

/**
 * When the run began, by PuppetDB's clock. That of the node may be wrong, but not the time between its beginning and its end. So the
 * node's own time counts only as far as it agrees with the arrival of the report.
 */
export const beginningOf = ({ startedAtMs, endedAtMs, receivedAtMs }: Report): number => {
  const latestMs = receivedAtMs - Math.max(0, endedAtMs - startedAtMs);
  return Math.min(latestMs, Math.max(startedAtMs, latestMs - deliveryMs));
};

const result = (outcome: OrderResult['outcome'], cause?: string): OrderResult => ({
  outcome,
  ...(cause !== undefined && { cause }),
  runs: [],
});

const causeLengthMax = 600;

/** `causeOf` is asked only if the run has failed. */
export const resultOf = async (
  report: Report,
  { environment }: AgentRun,
  causeOf: () => Promise<string | undefined>,
): Promise<OrderResult> => {
  const { node, status, usedOldCatalog, repeatedOldCatalog, noop, hasPendingChanges } = report;
  const failure = async (before = ''): Promise<OrderResult> => {
    const cause = `${before}${(await causeOf()) ?? 'see the report in PuppetDB'}`;
    return result(
      'failed',
      cause.length <= causeLengthMax ? cause : `${cause.slice(0, causeLengthMax - 1)}…`,
    );
  };
  if (environment !== undefined && report.environment !== environment)
    return result(
      'failed',
      `${node} chooses its own environment: this Puppet run used ${report.environment ?? 'none'}, not ${environment}`,
    );
  if (usedOldCatalog)
    return failure('the Puppet server sent no new catalog, so the agent applied its cached catalog: ');
  if (repeatedOldCatalog)
    return result(
      'failed',
      `the agent on ${node} is set to use_cached_catalog: it applied its cached catalog`,
    );
  if (status !== 'changed' && status !== 'unchanged') return failure();
  if (hasPendingChanges) {
    const what = noop ? `the agent on ${node} is set to noop` : `resources on ${node} are set to noop`;
    const made = status === 'changed' ? 'some were not applied' : 'none were applied';
    return result('failed', `${what}: changes are pending, and ${made}`);
  }
  return result(status);
};
