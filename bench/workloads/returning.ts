/**
 * What it costs the servers to take back the agents of a server that was killed. The agents connect through load balancers: those that
 * return through the same address resume their TLS session, and those that return through another need a full handshake.
 */
import { createAuthority, type Credentials } from '../../src/lib/issuing/index.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';
import { TlsBalancer } from '../../test/support/tls-balancer.ts';
import { failAfter, LibraryCrowd } from '../load/library-crowd.ts';
import { processorSeconds } from '../machine.ts';
import { giveScopes } from '../systems/scopes.ts';
import type { Measured, SystemsWorkload } from '../workload.ts';

const figures = {
  full: "the servers' CPU time per agent, with a full TLS handshake",
  resumed: 'the same, with a resumed TLS session',
} as const;

interface Trial {
  readonly handshake: keyof typeof figures;
  readonly authority: Credentials;
  /** Each trial has its own agents, because a server remembers the certificates that it has verified. */
  readonly first: number;
  readonly agents: number;
}

/** The CPU time of the two remaining servers per agent, from the kill until all agents have been served. */
const returnMs = async (
  cluster: ProcessCluster,
  { handshake, authority, first, agents }: Trial,
): Promise<number> => {
  const leader = await cluster.someLeader();
  const killed = (leader % cluster.ids.length) + 1;
  const others = cluster.ids.filter((id) => id !== killed);
  const portOf = (id: number): number => cluster.port + id - 1;
  const before = await TlsBalancer.start();
  const after = handshake === 'resumed' ? before : await TlsBalancer.start();
  const endpoints = [...new Set([before.endpoint, after.endpoint])];
  const crowd = new LibraryCrowd(cluster, authority, first, agents, endpoints);
  try {
    before.ports = [portOf(killed)];
    await crowd.call('prepare');
    await crowd.connect(30);
    before.ports = [];
    after.ports = others.map(portOf);
    after.takeHandshakes();

    const pids = others.map((id) => cluster.processId(id));
    const secondsBefore = processorSeconds(pids);
    await cluster.kill(killed);
    const lost = await crowd.countLost();
    const seconds = processorSeconds(pids) - secondsBefore;
    const handshakes = after.takeHandshakes();
    if (lost > 0 || handshakes[handshake] < agents)
      throw new Error(
        `of ${agents} agents, ${lost} lost their session; handshakes: ${JSON.stringify(handshakes)}`,
      );

    await crowd.call('disconnect');
    cluster.startServer(killed);
    await cluster.ready();
    return (1000 * seconds) / agents;
  } finally {
    await crowd.close();
    for (const balancer of new Set([before, after])) balancer.close();
  }
};

const measure = async (cluster: ProcessCluster, agents: number): Promise<Measured> => {
  const authority = await createAuthority('agents', Date.now());
  await giveScopes(cluster, authority);
  const trial = (number: number, handshake: Trial['handshake']): Promise<number> =>
    returnMs(cluster, { handshake, authority, agents, first: number * agents });
  // A warm-up, so that neither figure includes the time to compile the code.
  await trial(0, 'full');
  return { [figures.resumed]: await trial(1, 'resumed'), [figures.full]: await trial(2, 'full') };
};

export const returningWorkload: SystemsWorkload = {
  name: 'returning',
  about:
    'a follower with 400 agents (--quick: 100; or --agents) is killed, and they resume their sessions on the others',
  freshServers: true,
  rounds: 1,
  figures: Object.values(figures).map((name) => ({ name, unit: 'ms', better: 'less' })),
  futurestore: ({ cluster }, { quick, agents = quick ? 100 : 400 }) =>
    Promise.race([measure(cluster, agents), failAfter(600_000 + 600 * agents)]),
};
