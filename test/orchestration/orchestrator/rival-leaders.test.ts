/** Two orchestrators that both believe that they lead, and choose different runs of one plan. */
import { expect, test } from 'vitest';
import { startOrchestrator, superviseOrchestrator } from '../../../src/orchestration/orchestrator/index.ts';
import type { OrchestratorOptions } from '../../../src/orchestration/orchestrator/index.ts';
import { approvalKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { writePlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { silentLogger } from '../../../src/store/server/index.ts';
import { resolveOperation, ServerCluster } from '../../store/server/support/server-cluster.ts';
import { approvalOf, planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { Nodes } from './support/nodes.ts';
import { openPolicies, textOf } from './support/plan-cluster.ts';

type Requests = Parameters<OrchestratorOptions['port']['submit']>[0];

/** While `delayed` is set, the orchestrator's requests collect there. */
const startLeader = (servers: ServerCluster) => {
  const environment = servers.time.environment({ wallOffsetMs: 0, stoppedUntilMs: 0 });
  const shared = { environment, logger: silentLogger };
  const leader: { delayed?: (() => void)[] | undefined } = {};
  superviseOrchestrator({
    ...shared,
    attach: (listener) => servers.server(1).attachGateway(listener),
    policies: openPolicies,
    start: (options) => {
      const submit = (requests: Requests): void => {
        const isWrite = requests.some(({ kind }) => kind === 'write');
        if (isWrite && leader.delayed !== undefined) leader.delayed.push(() => options.port.submit(requests));
        else options.port.submit(requests);
      };
      const notify: typeof options.port.notify = (notices) => options.port.notify(notices);
      return startOrchestrator({ ...options, ...shared, port: { submit, notify } });
    },
  });
  return leader;
};

const run = runOf(
  planOf(
    approvalOf('ask'),
    stepOf('update', { targets: ['web1', 'web2'], concurrency: 1, require: ['ask'] }),
  ),
);

test.each([0, 1])('only one run goes, if the first leader stalls after %i writes', async (writes) => {
  const servers = await ServerCluster.start({ servers: 1 });
  const agent = servers.agent(1);
  await servers.answer(agent, agent.open());
  const write = async (key: string, value: string): Promise<void> => {
    await servers.answer(agent, agent.write([resolveOperation(key, value)]));
    await servers.time.run(1000);
  };
  const stalled = startLeader(servers);
  for (const id of ['a', 'b']) await write(planRunKey('release', id), textOf(writePlanRun(run)));

  stalled.delayed = [];
  await write(approvalKey('release', 'b', 'ask'), 'true');
  for (const send of stalled.delayed.splice(0, writes)) send();
  await write(approvalKey('release', 'a', 'ask'), 'true');
  startLeader(servers);
  await servers.time.run(3000);
  const { delayed } = stalled;
  expect(delayed).not.toEqual([]);
  stalled.delayed = undefined;
  for (const send of delayed) send();

  const nodes = new Nodes(agent);
  nodes.behave = () => undefined;
  await servers.time.run(3000);
  nodes.work();
  expect(nodes.orders).toEqual(['web1/update.1']);
});
