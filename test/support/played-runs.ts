/** Submits Puppet runs to a real PuppetDB, part by part, as a Puppet server would. */
import { randomUUID } from 'node:crypto';
import type { RealPuppetDb } from './real-puppet-db.ts';

interface PlayedResource {
  readonly type: string;
  readonly title: string;
  readonly exported?: boolean;
  readonly tags?: readonly string[];
  readonly parameters?: object;
  readonly line?: number;
}

export interface PlayedRun {
  readonly environment?: string;
  readonly noop?: boolean;
  readonly facts?: object;
  readonly packages?: readonly (readonly [name: string, version: string, provider: string])[];
  readonly resources?: readonly PlayedResource[];
  readonly status?: 'changed' | 'unchanged' | 'failed';
}

export type RunParts = Readonly<Record<'facts' | 'catalog' | 'report' | 'all', () => Promise<void>>>;

/** Each part resolves when PuppetDB has stored it. */
export const partsOfRun = (
  puppetDb: Pick<RealPuppetDb, 'command'>,
  certname: string,
  run: PlayedRun,
): RunParts => {
  const { environment = 'production', noop = false, status = 'changed' } = run;
  const ids = { transaction_uuid: randomUUID(), catalog_uuid: randomUUID(), code_id: null };
  const submit = (command: string, fields: object): Promise<void> =>
    puppetDb.command(command, {
      certname,
      environment,
      producer: 'puppet',
      producer_timestamp: new Date().toISOString(),
      ...fields,
    });
  const resources = (run.resources ?? []).map(({ tags = [], ...resource }) => ({
    exported: false,
    parameters: {},
    file: 'site.pp',
    line: 1,
    ...resource,
    tags: [resource.type.toLowerCase(), ...tags],
  }));
  const facts = (): Promise<void> =>
    submit('replace_facts&version=5', {
      values: { clientnoop: noop, ...run.facts },
      package_inventory: run.packages,
    });
  const catalog = (): Promise<void> =>
    submit('replace_catalog&version=9', { ...ids, job_id: null, version: '1', edges: [], resources });
  const report = (): Promise<void> =>
    submit('store_report&version=8', {
      ...ids,
      status,
      noop,
      noop_pending: false,
      corrective_change: false,
      cached_catalog_status: 'not_used',
      puppet_version: '7.23.0',
      report_format: 12,
      configuration_version: '1',
      start_time: new Date().toISOString(),
      end_time: new Date().toISOString(),
      metrics: [],
      logs: [],
      resources: [],
    });
  return { facts, catalog, report, all: () => facts().then(catalog).then(report) };
};
