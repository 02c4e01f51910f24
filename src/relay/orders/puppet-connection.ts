/** Finds the node's Puppet server and environment the way its agent does, and sends requests with the agent's certificate. */
import { resolveSrv } from 'node:dns/promises';
import type { SrvRecord } from 'node:dns';
import { readFileSync } from 'node:fs';
import { boundedRequest, type WholeResponse } from '../../lib/http/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import { readFileIfThere } from './task.ts';

interface Address {
  readonly host: string;
  readonly port: string;
}

export interface Discovery {
  readonly srvRecords: (name: string) => Promise<readonly SrvRecord[]>;
  /** The timeout for probing a server if there are others to try. It is short, because the user's command waits only 30 s in all. */
  readonly probeMs: number;
}

const answerWithinMs = 30_000;
const answerBytesMax = 16 * 1024 * 1024;

const unavailable = (message: string): Error => new FuturestoreError('UNAVAILABLE', message);

/**
 * A random sort key for a weighted shuffle. It is exponentially distributed, so a record's chance to draw the lowest key is proportional
 * to its weight. As in Puppet, a weight of 0 counts as 0.1.
 */
const weightedDraw = (weight: number): number => -Math.log(Math.random()) / Math.max(weight, 0.1);

/** Sorts SRV records by priority, and at random by weight within each priority. */
const inSrvOrder = (records: readonly SrvRecord[]): readonly Address[] =>
  records
    .map((record) => ({ ...record, draw: weightedDraw(record.weight) }))
    .toSorted((a, b) => a.priority - b.priority || a.draw - b.draw)
    .map(({ name, port }) => ({ host: name, port: String(port) }));

/** The servers in `server_list`, such as `a:8140, b`. If that is empty, the one in `server`. */
const configuredServers = ({ server, serverport, server_list: list }: PuppetSettings): readonly Address[] => {
  const entries = list.split(',').filter((entry) => entry.trim() !== '');
  if (entries.length === 0) return [{ host: server, port: serverport }];
  return entries.map((entry) => {
    const [host = '', port = serverport] = entry.trim().split(':');
    return { host, port };
  });
};

/** An instance chooses its server and environment once, so it is meant for one job, such as an order. */
export class PuppetConnection {
  readonly #settings: PuppetSettings;
  readonly #discovery: Discovery;
  #address: Promise<Address> | undefined;
  #environment: Promise<string> | undefined;

  constructor(settings: PuppetSettings, discovery: Discovery = { srvRecords: resolveSrv, probeMs: 4_000 }) {
    this.#settings = settings;
    this.#discovery = discovery;
  }

  /** Undefined: not found. */
  async get(path: string, signal: AbortSignal): Promise<Buffer | undefined> {
    const address = await (this.#address ??= this.#findServer(signal));
    try {
      const { status, body } = await this.#request(address, path, answerWithinMs, signal);
      if (status !== 200 && status !== 404) throw new Error(`it returned HTTP status ${status}`);
      return status === 200 ? body : undefined;
    } catch (error) {
      throw unavailable(
        `cannot fetch tasks from the Puppet server ${address.host}:${address.port}: ${errorMessage(error)}`,
      );
    }
  }

  environment(signal: AbortSignal): Promise<string> {
    return (this.#environment ??= this.#findEnvironment(signal));
  }

  /** The first usable server, trying those from SRV records before the configured ones. A single candidate is not probed. */
  async #findServer(signal: AbortSignal): Promise<Address> {
    const { use_srv_records: usesSrv, srv_domain: domain } = this.#settings;
    const records =
      usesSrv === 'true' && domain !== undefined && domain !== ''
        ? await this.#discovery.srvRecords(`_x-puppet._tcp.${domain}`).catch(() => [])
        : [];
    const candidates = [...inSrvOrder(records), ...configuredServers(this.#settings)];
    const [only] = candidates;
    if (only !== undefined && candidates.length === 1) return only;
    const problems: string[] = [];
    for (const address of candidates) {
      const isLast = address === candidates.at(-1);
      const withinMs = isLast ? answerWithinMs : this.#discovery.probeMs;
      const problem = await this.#probe(address, withinMs, signal);
      if (problem === undefined) return address;
      problems.push(`${address.host}:${address.port} (${problem})`);
    }
    throw unavailable(`cannot fetch tasks from any Puppet server: ${problems.join(', ')}`);
  }

  /**
   * Why a server is unusable, or undefined. A server that is starting or stopping answers with 503. Puppet Server 6 has the status under
   * another name.
   */
  async #probe(address: Address, withinMs: number, signal: AbortSignal): Promise<string | undefined> {
    try {
      let { status } = await this.#request(address, '/status/v1/simple/server', withinMs, signal);
      if (status === 404)
        ({ status } = await this.#request(address, '/status/v1/simple/master', withinMs, signal));
      return status < 500 ? undefined : `status ${status}`;
    } catch (error) {
      return errorMessage(error);
    }
  }

  /** The node classifier decides. If it cannot be asked, its decision in the agent's last run applies. */
  async #findEnvironment(signal: AbortSignal): Promise<string> {
    const { strict_environment_mode: isStrict, node_name_value: node } = this.#settings;
    const configured = this.#settings.environment || 'production';
    if (isStrict === 'true') return configured;
    const classified =
      node === undefined ? undefined : await this.#classifierEnvironment(node, configured, signal);
    return classified ?? this.#lastRunEnvironment(configured) ?? configured;
  }

  async #classifierEnvironment(
    node: string,
    environment: string,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const query = new URLSearchParams({
      environment,
      ...(environment !== 'production' && { configured_environment: environment }),
    }).toString();
    const address = await (this.#address ??= this.#findServer(signal));
    try {
      const path = `/puppet/v3/node/${encodeURIComponent(node)}?${query}`;
      const { status, body } = await this.#request(address, path, answerWithinMs, signal);
      const { environment: chosen } = JSON.parse(body.toString()) as { readonly environment?: unknown };
      return status === 200 && typeof chosen === 'string' ? chosen : undefined;
    } catch {
      return undefined;
    }
  }

  /** The environment that the last Puppet run ended up in, if that was an agent run which started in the configured environment. */
  #lastRunEnvironment(configured: string): string | undefined {
    const summary = readFileIfThere(this.#settings.lastrunfile) ?? '';
    // The summary is YAML, with indented lines such as `run_mode: agent`.
    const value = (name: string): string | undefined =>
      new RegExp(`^ +${name}: ['"]?(\\w+)`, 'm').exec(summary)?.[1];
    const isComparableRun = value('run_mode') === 'agent' && value('initial_environment') === configured;
    return isComparableRun ? value('converged_environment') : undefined;
  }

  #request(
    { host, port }: Address,
    path: string,
    withinMs: number,
    signal: AbortSignal,
  ): Promise<WholeResponse> {
    const { hostcert, hostprivkey, localcacert } = this.#settings;
    return boundedRequest({
      host,
      port,
      path,
      // The server returns no files without this header.
      headers: { accept: 'application/json, application/octet-stream, */*' },
      cert: readFileSync(hostcert),
      key: readFileSync(hostprivkey),
      ca: readFileSync(localcacert),
      timeout: withinMs,
      signal,
      agent: false,
      responseBytesMax: answerBytesMax,
    });
  }
}
