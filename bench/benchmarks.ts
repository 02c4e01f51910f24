/** The benchmarks that are programs of their own. Each reads its arguments from `process.argv`, and runs when it is imported. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export interface Benchmark {
  /** No workload may have the same name. */
  readonly name: string;
  readonly about: string;
  readonly run: () => Promise<unknown>;
}

/** The same as `node --expose-gc`. */
const exposeGarbageCollector = (): void => {
  setFlagsFromString('--expose-gc');
  globalThis.gc = runInNewContext('gc') as typeof gc;
};

export const benchmarks: readonly Benchmark[] = [
  {
    name: 'agents',
    about:
      'checks what 10,000 agents receive while servers are killed and rights are revoked (--agents, --processes)',
    run: () => import('../test/agents/main.ts'),
  },
  { name: 'bolt', about: 'a Bolt task through a relay, and over SSH', run: () => import('./bolt/main.ts') },
  {
    name: 'console',
    about: 'a console with a large site, while people watch and nodes finish runs',
    run: () => import('./console/main.ts'),
  },
  {
    name: 'converge',
    about: 'a three-tier stack from nothing, with a real Puppet server, PuppetDB and agents ([VARIANT…])',
    run: () => import('./converge/main.ts'),
  },
  {
    name: 'cost',
    about: 'the CPU time of a write, a read or a delivery, in this build and others (--help)',
    run: () => import('./cost/main.ts'),
  },
  {
    name: 'dashboard',
    about: 'page loads and frame rates of a large site, in a real browser',
    run: () => import('./dashboard/main.ts'),
  },
  {
    name: 'failover-drill',
    about: 'how long agents and relays go unserved after each kind of fault of one server (--help)',
    run: () => import('./failover/main.ts'),
  },
  {
    name: 'micro',
    about: 'single functions, beside those of another commit (--help)',
    run: () => {
      exposeGarbageCollector();
      return import('./micro/main.ts');
    },
  },
  { name: 'nets', about: 'the analysis of Petri nets', run: () => import('./nets/main.ts') },
  {
    name: 'overload',
    about:
      'checks that servers with a memory limit serve agents beside a flood and connection storms (--help)',
    run: () => import('./overload/main.ts'),
  },
  {
    name: 'plans',
    about:
      'plans on thousands of simulated nodes, and what finished runs cost (--other-writes, --finished-runs, --runs, --history)',
    run: () => import('./plans/main.ts'),
  },
  {
    name: 'reruns',
    about: 'how soon reruns notice a change, and what they cost PuppetDB and the servers ([PART…])',
    run: () => {
      exposeGarbageCollector();
      return import('./reruns/main.ts');
    },
  },
  {
    name: 'streams',
    about: 'uploads through real servers and relays (--megabytes, --nodes, --each, --rounds)',
    run: () => import('./streams/main.ts'),
  },
  {
    name: 'waits',
    about: 'the wait graph and `futurestore waits`, with 100,000 waits',
    run: async () => {
      await import('./orchestration/main.ts');
      await import('./orchestration/command.ts');
    },
  },
  {
    name: 'wide',
    about: 'every feature at a usual size and at ten times that, beside etcd (--help)',
    run: () => import('./wide/main.ts'),
  },
];
