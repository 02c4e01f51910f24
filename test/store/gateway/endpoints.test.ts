import { afterEach, expect, test } from 'vitest';
import { startGateway, type Rig, type TestAgent } from './harness.ts';

let rig: Rig;
afterEach(() => rig.close());

const moved = ['wss://two:7421', 'wss://three:7421'];

const greeted = (level: number): Promise<TestAgent> =>
  rig.greeted({ offers: [`futurestore.v1.level.${level}`] });

/** The lists that each agent gets when the same new members are reported twice. The goaway marks the end. */
const listsAfterMove = async (agents: readonly TestAgent[]): Promise<unknown[]> => {
  const status = { ...rig.port.status, identity: { ...rig.port.identity, endpoints: moved } };
  rig.port.deliver([{ kind: 'status', status }]);
  rig.port.deliver([{ kind: 'status', status: { ...status, redirectReason: 'is stalled' } }]);
  for (const agent of agents)
    await agent.until((frames) => frames.some(({ goaway }) => goaway !== undefined));
  return agents.map(({ frames }) => frames.flatMap(({ endpoints }) => (endpoints ? [endpoints] : [])));
};

test('connected agents get the addresses of new members, unless they would refuse the field', async () => {
  rig = await startGateway();
  expect(await listsAfterMove([await greeted(15), await greeted(14)])).toEqual([[moved], []]);
});

test("a server that advertises a load balancer does not reveal the members' addresses", async () => {
  rig = await startGateway({}, { advertise: ['wss://balancer:443'] });
  expect(await listsAfterMove([await greeted(15)])).toEqual([[]]);
});
