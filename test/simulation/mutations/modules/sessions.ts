import type { Mutation } from '../mutation.ts';

export const sessionMutations: readonly Mutation[] = [
  {
    name: 'grace-runs-during-outages',
    rule: 'A grace period does not run while the cluster cannot take its agent back.',
    file: 'store/server/state/housekeeping.ts',
    find: 'if (endMs <= clusterMs) ended.push(due);',
    replace: 'if (endMs > 0) ended.push(due);',
    needs: ['hasProducersSequel'],
  },
  {
    name: 'only-the-leaders-queue-counts',
    rule: "That also holds for the queue of a follower's gateway.",
    file: 'store/server/components.ts',
    find: ' && !isPeerOverloaded;',
    replace: ';',
    needs: ['hasProducersSequel'],
  },
  {
    name: 'grace-runs-while-disks-hang',
    rule: 'A grace period is paused while no write can commit.',
    file: 'store/server/components.ts',
    find: ' && !this.health.isCommitOverdue',
    replace: '',
    needs: ['hasProducersSequel'],
  },
  {
    name: 'overload-never-ends',
    rule: 'Grace periods run again when no handshakes are queued.',
    file: 'store/server/agents/overload.ts',
    find: 'environment.monotonicMs() + reportLastsMs;',
    replace: 'environment.monotonicMs() + 100 * reportLastsMs;',
    needs: ['hasProducersSequel'],
  },
  {
    name: 'new-leader-renews-grace',
    rule: 'A new leader continues the grace periods where its predecessor has left them.',
    file: 'store/server/server.ts',
    find: 'if (batch.status.graceClock) graceClock.adopt(',
    replace: 'if (batch.status.graceClock?.term === 0) graceClock.adopt(',
    needs: ['hasProducersSequel'],
  },
  {
    name: 'deaf-server-is-not-lost',
    rule: 'A server that only sends is lost, because it cannot report its dead producers.',
    file: 'store/server/components.ts',
    find: '!this.contacts.reaches.includes(id)',
    replace: '!this.contacts.hears.includes(id)',
    liveness: true,
    needs: ['cannot_receive'],
  },
];
