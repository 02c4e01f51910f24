/** Reads the command queue of one PuppetDB instance. A command that has met an SQL error stays in `queue_depth` for an hour, until its retry. */
import { isObject } from '../../lib/values/index.ts';
import { PuppetDbError, type Connection } from './connection.ts';

const retriesPath = '/metrics/v2/read/puppetlabs.puppetdb.mq:name=*.awaiting-retry';

const depthOf = async (connection: Connection, signal: AbortSignal): Promise<number> => {
  const { json } = await connection.ask('/status/v1/services/puppetdb-status', signal);
  const depth = isObject(json) && isObject(json['status']) ? json['status']['queue_depth'] : undefined;
  if (typeof depth !== 'number')
    throw new PuppetDbError(`PuppetDB at ${connection.host} did not report its queue_depth`);
  return depth;
};

/** How many of these commands await a retry. If the metrics are denied, none is known to. */
const retryCount = async (
  connection: Connection,
  commands: readonly string[],
  signal: AbortSignal,
): Promise<number> => {
  const { json } = await connection.ask(retriesPath, signal).catch((error: unknown) => {
    if (error instanceof PuppetDbError) return { json: undefined };
    throw error;
  });
  let count = 0;
  for (const [name, metric] of Object.entries(isObject(json) && isObject(json['value']) ? json['value'] : {}))
    if (
      commands.some((command) => name.includes(`${command}.`)) &&
      isObject(metric) &&
      typeof metric['Count'] === 'number'
    )
      count += metric['Count'];
  return count;
};

/** The metrics name no node, so a retried deactivation always counts, and a retried catalog unless the caller checks the producers' own. */
export const queueDepthOf = async (
  connection: Connection,
  checksCatalogs: boolean,
  signal: AbortSignal,
): Promise<number> => {
  const depth = await depthOf(connection, signal);
  if (depth === 0) return 0;
  const ignored = [
    'replace facts',
    'store report',
    'replace catalog inputs',
    ...(checksCatalogs ? ['replace catalog'] : []),
  ];
  const before = await retryCount(connection, ignored, signal);
  if (before === 0) return depth;
  // A retry can start or end between two requests, so the depth is read between two counts.
  const between = await depthOf(connection, signal);
  return Math.max(0, between - Math.min(before, await retryCount(connection, ignored, signal)));
};
