/** The types of a workload: what it does on each system, and which figures it gives. */
import type { LoadShape } from './load/load.ts';
import type { RunningConsul } from './systems/consul.ts';
import type { RunningEtcd } from './systems/etcd.ts';
import type { RunningFuturestore } from './systems/futurestore.ts';
import type { RunningKeyValue } from './systems/system.ts';

export interface Conditions {
  /** A shorter run, for a first look. */
  readonly quick: boolean;
  /** The number of agents, if the command gives it. */
  readonly agents?: number | undefined;
  /** How many rounds are measured. */
  readonly rounds: number;
  /** Counted from 0. Each round uses its own keys. */
  readonly round: number;
  /** Set before the measured rounds: the load of this part of the warm-up, instead of the workload's own. */
  readonly warming?: LoadShape;
}

/** The results of one round on one system: a number for each figure of the workload, or all samples if the figure is a p99. */
export type Measured = Readonly<Record<string, number | readonly number[]>>;

export interface FigureDescription {
  readonly name: string;
  readonly unit: string;
  /** Whether more or less is better. */
  readonly better: 'more' | 'less';
  /** The goal for the ratio to etcd in the same run: at least this if more is better, at most this if less is. */
  readonly ratioGoal?: number;
  /** Every round has to meet the goal, so the worst round is reported instead of the median. */
  readonly everyRound?: true;
  /** The goal for Futurestore's own value: at least this if more is better, at most this if less is. */
  readonly limit?: number;
  /** How the table of goals, at the end of a run, names this figure. Without it, the figure is not in that table. */
  readonly headline?: string;
}

interface Described {
  readonly name: string;
  readonly about: string;
  readonly figures: readonly FigureDescription[];
  /** Rounds, unless the command says how many. Default 3. Workloads whose rounds take minutes have one. */
  readonly rounds?: number;
}

/** A workload that runs on three servers of each system. */
export interface SystemsWorkload extends Described {
  /**
   * What each system does before the measured rounds: the loads of the warm-up (see rounds.ts), or one more round. Servers
   * in service have their code compiled, so they are measured that way.
   */
  readonly warm?: 'loads' | 'round';
  /** Each round gets new servers, and those of the other systems do not run meanwhile. It does its own warm-up. */
  readonly freshServers?: true;
  readonly futurestore: (system: RunningFuturestore, conditions: Conditions) => Promise<Measured>;
  /** undefined if etcd has no such operation. */
  readonly etcd?: (system: RunningEtcd, conditions: Conditions) => Promise<Measured>;
  /** undefined if NATS and ZooKeeper have no such operation, or are not measured. */
  readonly keyValue?: (system: RunningKeyValue, conditions: Conditions) => Promise<Measured>;
  /** undefined if it doesn't measure a command. */
  readonly consul?: (system: RunningConsul, conditions: Conditions) => Promise<Measured>;
  /** undefined if the bare parts cannot do it, because they are not a store. */
  readonly parts?: (system: RunningKeyValue, conditions: Conditions) => Promise<Measured>;
}

/** A workload that measures Futurestore's code in this process, without servers. */
export interface LocalWorkload extends Described {
  readonly local: (conditions: Conditions) => Measured;
}

export type Workload = SystemsWorkload | LocalWorkload;
