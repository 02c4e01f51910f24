/** The columns of the tables: this build, and the stores that are installed beside it. */
import { resolve } from 'node:path';
import { h2loadVersion } from './load/h2load.ts';
import { bareParts } from './systems/bare-parts.ts';
import { consul } from './systems/consul.ts';
import { etcd, etcdWithoutTls } from './systems/etcd.ts';
import { futurestoreName, futurestoreOn } from './systems/futurestore.ts';
import { nats } from './systems/nats.ts';
import type { System } from './systems/system.ts';
import { zookeeper } from './systems/zookeeper.ts';
import type { Conditions, Measured, SystemsWorkload } from './workload.ts';

/** A system, how it is started for a workload, and how the workload runs on it. */
export interface Column {
  readonly name: string;
  readonly version: string;
  /** undefined if the system takes no part in this workload. */
  start(workload: SystemsWorkload): Promise<Started | undefined>;
}

export interface Started {
  round(conditions: Conditions): Promise<Measured>;
  stop(): Promise<void>;
}

export interface Wanted {
  /** The Node for the servers of this build. */
  readonly mainNode: string;
  /** Another Node for the servers of this build, in a column of its own. */
  readonly node?: string | undefined;
  /** Another number of gateway threads than the default, in a column of its own. */
  readonly workers?: number | undefined;
  /** The directory of another build, whose servers get a column of their own. */
  readonly build?: string | undefined;
  readonly parts: boolean;
  /** `etcd`: only etcd with TLS, which the goals are relative to. */
  readonly others: 'all' | 'etcd' | 'none';
}

export interface Columns {
  readonly columns: readonly Column[];
  /** The names of stores that are not installed. */
  readonly absent: readonly string[];
  /** The name of the column of the other Node; undefined if there is none. */
  readonly onOtherNode: string | undefined;
  /** The names of the columns that are not other stores. */
  readonly beside: readonly string[];
}

const otherBuildName = 'other build';

const column = <Running extends { stop(): Promise<void> }>(
  system: Pick<System, 'name' | 'version'> & { start(): Promise<Running> },
  work: (
    workload: SystemsWorkload,
  ) => ((running: Running, conditions: Conditions) => Promise<Measured>) | undefined,
): Column | undefined => {
  const version = system.version();
  if (version === undefined) return undefined;
  return {
    name: system.name,
    version,
    start: async (workload) => {
      const run = work(workload);
      if (run === undefined) return undefined;
      if (workload.freshServers) {
        const round = async (conditions: Conditions): Promise<Measured> => {
          const fresh = await system.start();
          try {
            return await run(fresh, conditions);
          } finally {
            await fresh.stop();
          }
        };
        return { round, stop: async () => {} };
      }
      const running = await system.start();
      return { round: (conditions) => run(running, conditions), stop: () => running.stop() };
    },
  };
};

/** Throws if the other Node does not run this build, or the other build does not run. */
export const columnsOf = ({ mainNode, node, workers, build, parts, others }: Wanted): Columns => {
  const columns: Column[] = [];
  const absent: string[] = [];
  const add = (name: string, found: Column | undefined): void => {
    if (found === undefined) absent.push(name);
    else columns.push(found);
  };
  add(
    futurestoreName,
    column(
      futurestoreOn({ node: mainNode, workers: 'auto' }, futurestoreName),
      (workload) => workload.futurestore,
    ),
  );
  const other = node === undefined ? undefined : futurestoreOn({ node, workers: 'auto' });
  if (other !== undefined) {
    if (other.version() === undefined) throw new Error(`--node: ${node} does not run this build`);
    add(
      other.name,
      column(other, (workload) => workload.futurestore),
    );
  }
  const threads =
    workers === undefined ? undefined : futurestoreOn({ node: mainNode, workers }, `workers: ${workers}`);
  if (threads !== undefined) {
    add(
      threads.name,
      column(threads, (workload) => workload.futurestore),
    );
  }
  if (build !== undefined) {
    const command = resolve(build, 'dist', 'cli', 'futurestore.js');
    const found = column(
      futurestoreOn({ node: mainNode, workers: 'auto', command }, otherBuildName),
      (workload) => workload.futurestore,
    );
    if (found === undefined)
      throw new Error(`--build: ${command} does not run. Run npm install and npm run build in ${build}`);
    columns.push(found);
  }
  if (parts) {
    add(
      bareParts.name,
      column(bareParts, (workload) => workload.parts),
    );
  }
  const etcds = { all: [etcd, etcdWithoutTls], etcd: [etcd], none: [] }[others];
  for (const system of etcds) {
    const hasLoad = h2loadVersion() !== undefined;
    add(
      hasLoad ? 'etcd' : 'etcd with h2load',
      hasLoad ? column(system, (workload) => workload.etcd) : undefined,
    );
  }
  for (const system of others === 'all' ? [nats, zookeeper] : []) {
    add(
      system.name,
      column(system, (workload) => workload.keyValue),
    );
  }
  if (others === 'all') {
    add(
      consul.name,
      column(consul, (workload) => workload.consul),
    );
  }
  const beside = [
    other?.name ?? [],
    threads?.name ?? [],
    build === undefined ? [] : otherBuildName,
    parts ? bareParts.name : [],
  ].flat();
  return { columns, absent: [...new Set(absent)], onOtherNode: other?.name, beside };
};
