/** All workloads, in the order of the table. */
import type { Workload } from '../workload.ts';
import { awaitWorkload } from './await.ts';
import { catchUpWorkload } from './catch-up.ts';
import { commandWorkload } from './command.ts';
import { connectStormWorkload } from './connect-storm.ts';
import { failoverWorkload, restartWorkload, stormWorkload } from './faults.ts';
import { fanOutWorkload } from './fan-out.ts';
import { floodWorkload } from './flood.ts';
import { growthWorkload, serversWorkload } from './growth.ts';
import { idleWorkload } from './idle.ts';
import { matcherWorkload } from './matcher.ts';
import { readWorkloads } from './read.ts';
import { relayWorkload } from './relay.ts';
import { diskWorkload } from './disk.ts';
import { replaceWorkload } from './replace.ts';
import { returningWorkload } from './returning.ts';
import { sameJobWorkloads } from './same-job.ts';
import { scopedWorkload } from './scoped.ts';
import { settleWorkloads } from './settle.ts';
import { sizingWorkloads } from './sizing.ts';

export const workloads: readonly Workload[] = [
  ...sameJobWorkloads,
  ...settleWorkloads,
  ...readWorkloads,
  awaitWorkload,
  idleWorkload,
  commandWorkload,
  relayWorkload,
  fanOutWorkload,
  scopedWorkload,
  ...sizingWorkloads,
  floodWorkload,
  connectStormWorkload,
  returningWorkload,
  stormWorkload,
  failoverWorkload,
  restartWorkload,
  catchUpWorkload,
  growthWorkload,
  replaceWorkload,
  diskWorkload,
  serversWorkload,
  matcherWorkload,
];
