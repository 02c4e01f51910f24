import { expect, test } from 'vitest';
import { put } from './support/members.ts';
import { ServerCluster } from './support/server-cluster.ts';

// Promise: total-order
test('a write that is lost with the link to the leader is not overtaken by a later one', async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const [follower] = cluster.followers as [number];
  const leader = cluster.leader ?? 0;
  const agent = cluster.agent(follower);
  await cluster.answer(agent, agent.open());
  cluster.network.loseNextForward(follower, leader);
  const earlier = agent.write(put('k', 'earlier'));
  await cluster.time.run(5);
  cluster.network.cut(follower, leader);
  cluster.network.tellAfterMs = 300;
  cluster.network.heal();
  const later = agent.write(put('k', 'later'));
  const revisions = await Promise.all(
    [earlier, later].map(async (request) => {
      const answer = await cluster.answer(agent, request);
      return answer.kind === 'written' ? answer.result.revision : 0;
    }),
  );
  expect(revisions[0]).toBeGreaterThan(0);
  expect(revisions[1]).toBeGreaterThan(revisions[0] ?? 0);
});
