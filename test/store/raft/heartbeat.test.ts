import { describe, expect, test } from 'vitest';
import { listCluster } from './support/cluster.ts';

const electionTicks = 10;

describe('heartbeats of a leader at rest', () => {
  test('are answered once in an election timeout by each member', () => {
    const cluster = listCluster(3);
    cluster.elect(1);
    cluster.run(2 * electionTicks);
    cluster.sent.length = 0;
    cluster.run(5 * electionTicks);
    expect(cluster.sentOf('heartbeat_request', 1)).toHaveLength(2 * 5 * electionTicks);
    for (const id of [2, 3]) expect(cluster.sentOf('heartbeat_response', id)).toHaveLength(5);
    expect(cluster.leader()).toBe(1);
  });

  test('are all answered by a member that has not acknowledged the whole log', () => {
    const cluster = listCluster(3);
    cluster.elect(1);
    cluster.run(2 * electionTicks);
    cluster.disk(3).automatic = false;
    cluster.propose(1, 'a');
    cluster.settle();
    cluster.sent.length = 0;
    cluster.run(electionTicks);
    expect(cluster.sentOf('heartbeat_response', 3)).toHaveLength(electionTicks);
    expect(cluster.sentOf('heartbeat_response', 2)).toHaveLength(1);
  });

  test('show the loss of a quorum at the second check after it, whenever that was', () => {
    for (let after = 0; after < electionTicks; after += 1) {
      const cluster = listCluster(3);
      cluster.elect(1);
      // The leader checks its quorum in the last of these ticks.
      cluster.run(2 * electionTicks);
      cluster.run(after);
      cluster.isolate(1);
      const left = 2 * electionTicks - after;
      cluster.tick(1, left - 1);
      expect(cluster.status(1).role).toBe('leader');
      cluster.tick(1);
      expect(cluster.status(1).role).toBe('follower');
    }
  });
});

describe('heartbeats to a member whose disk hangs', () => {
  test('do not pile up answers behind the write of its term', () => {
    const cluster = listCluster(3);
    cluster.disk(3).automatic = false;
    cluster.elect(1);
    cluster.run(100);
    cluster.completeWrites(3);
    expect(cluster.sentOf('heartbeat_response', 3)).toHaveLength(1);
  });

  test('do not make the leader send the same entries again and again', () => {
    const cluster = listCluster(3);
    cluster.elect(1);
    cluster.disk(3).automatic = false;
    cluster.step(1, { kind: 'unreachable', peer: cluster.status(3).id });
    cluster.sent.length = 0;
    cluster.propose(1, 'a');
    cluster.run(100);
    const withEntries = cluster.sent.filter(
      (message) => message.kind === 'append_request' && message.to === 3 && message.entries.length > 0,
    );
    expect(withEntries).toHaveLength(1);
  });
});

describe('a leader that gets only answers to old heartbeats', () => {
  const roleAfter = (isTransferring: boolean): string => {
    const cluster = listCluster(3);
    cluster.elect(1);
    cluster.isolate(1);
    const { id: peer, term } = cluster.status(2);
    for (let tick = 0; tick < 8 * electionTicks; tick += 1) {
      cluster.inject(2, 1, term, { kind: 'heartbeat_response', readRound: 0 });
      if (isTransferring) cluster.step(1, { kind: 'transferring', peer, direction: 'out' });
      cluster.tick(1);
    }
    return cluster.status(1).role;
  };

  test('steps down, and leaves the election to the others', () => {
    expect(roleAfter(false)).toBe('follower');
  });

  test('stays while a large message is ahead of the newer ones', () => {
    expect(roleAfter(true)).toBe('leader');
  });
});
