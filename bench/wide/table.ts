/** Turns the costs of each job at both sizes into a row, and compares them with the job's targets. */
import type { Cost } from './meter.ts';

export interface Job {
  /** With the usual size, so that it is the same at both sizes. */
  readonly name: string;
  /** These apply to the large size. */
  readonly targets?: {
    /** Default 15. */
    readonly growth?: number;
    readonly etcdRatio?: number;
    readonly callerMegabytes?: number;
    readonly serverMegabytes?: number;
  };
}

export interface Result extends Job {
  readonly usual: Cost;
  readonly large: Cost;
  /** At the large size. Absent if etcd has no such job, or is not installed. */
  readonly etcd?: Cost | undefined;
}

export const head = [
  'Job, at its usual size',
  'CPU s',
  '× 10: CPU s',
  'Growth',
  '÷ etcd',
  'Caller MB',
  'Server MB',
  'Missed',
];

const growthMax = 15;

export const rowOf = ({ name, targets = {}, usual, large, etcd }: Result): readonly string[] => {
  const growth = large.cpuSeconds / usual.cpuSeconds;
  const ratio = etcd && large.cpuSeconds / etcd.cpuSeconds;
  const [caller, server] = [large.callerBytes / 1e6, large.serverBytes / 1e6];
  const checks = [
    ['growth', growth, targets.growth ?? growthMax],
    ['÷ etcd', ratio, targets.etcdRatio],
    ['caller', caller, targets.callerMegabytes],
    ['server', server, targets.serverMegabytes],
  ] as const;
  const missed = checks.flatMap(([what, figure, target]) => {
    if (target === undefined) return [];
    if (figure === undefined) return [`${what} not measured`];
    return figure <= target ? [] : [`${what} over ${target}`];
  });
  return [
    name,
    usual.cpuSeconds.toFixed(2),
    large.cpuSeconds.toFixed(2),
    growth.toFixed(1),
    ratio?.toFixed(1) ?? '',
    caller === 0 ? '' : caller.toFixed(0),
    server.toFixed(0),
    missed.join(', '),
  ];
};
