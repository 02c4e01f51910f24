/** Awaits for many: what a gateway passes to its server, and what policies allow. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { jsonCodec, protobufCodec } from '../../../src/protocol/index.ts';
import type { RequestBody } from '../../../src/protocol/index.ts';
import type { GatewayEvent } from '../../../src/store/server/index.ts';
import { startGateway } from './harness.ts';
import type { Rig } from './harness.ts';

let rig: Rig;
beforeEach(async () => {
  rig = await startGateway();
});
afterEach(() => rig.close());

const awaits = (pattern: string, atLeast?: number): RequestBody => ({
  kind: 'await',
  alternatives: [],
  pattern,
  ...(atLeast !== undefined && { atLeast }),
});

/** Agents may await `on`, and nothing else. */
const policies = (on: string): GatewayEvent => ({
  kind: 'access',
  revision: 50,
  document: {
    realms: { puppet: { tls: { issuer: rig.world.puppet.pem, identity: 'cn' }, vars: { node: 'cn' } } },
    policies: { agent: [{ allow: ['await'], on }] },
    bindings: [{ realm: 'puppet', policies: ['agent'] }],
  },
  revocations: [],
});

describe('an await of a pattern', () => {
  test.each([protobufCodec, jsonCodec])(
    'goes to the server with the range in which the agent may see every key, over $subprotocol',
    async (codec) => {
      rig.gateway.deliver([policies('nodes/*/out/**')]);
      const agent = await rig.greeted({ codec });
      agent.request(awaits('nodes/*/out/web/address', 10), 1);
      agent.request({ kind: 'await', alternatives: [['nodes/a/out/x'], ['nodes/b/out/x']], atLeast: 2 }, 2);
      await rig.port.until(({ requests }) => requests.length === 2);
      expect(rig.port.requests).toMatchObject([
        { kind: 'await', pattern: 'nodes/*/out/web/address', atLeast: 10, within: 'nodes/*/out/**' },
        { kind: 'await', alternatives: [['nodes/a/out/x'], ['nodes/b/out/x']], atLeast: 2 },
      ]);
      expect(rig.port.requests[1]).not.toHaveProperty('within');
    },
  );

  // Promise: threshold-awaits
  test('is refused if the agent may not await every key that matches, whether there are such keys or not', async () => {
    const agent = await rig.greeted();
    const refused = ['nodes/*/out/url', '**', 'shared', 'nodes/web2/**'].map((on) =>
      agent.request(awaits(on)),
    );
    for (const request of refused)
      expect(await agent.failure(request)).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(rig.port.requests).toEqual([]);
    agent.request(awaits('nodes/web1/**'));
    await rig.port.until(({ requests }) => requests.length === 1);
  });

  test('ends when policies no longer allow the whole pattern', async () => {
    rig.gateway.deliver([policies('nodes/*/out/**')]);
    const agent = await rig.greeted();
    const waits = agent.request(awaits('nodes/*/out/url', 2));
    await rig.port.until(({ requests }) => requests.length === 1);
    rig.gateway.deliver([policies('nodes/web1/out/**')]);
    rig.clock.advance(10);
    expect(await agent.failure(waits)).toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(rig.port.notices).toContainEqual({ kind: 'cancel', connection: 1, request: waits });
  });

  test.each<[string, RequestBody]>([
    [
      'await.at_least is 3',
      { kind: 'await', alternatives: [['nodes/web1/a'], ['nodes/web1/b']], atLeast: 3 },
    ],
    ['await.at_least is 0', awaits('nodes/web1/*', 0)],
    ['await.at_least is 4097', awaits('nodes/web1/*', 4097)],
    [
      'both alternatives and a pattern',
      { kind: 'await', alternatives: [['nodes/web1/a']], pattern: 'nodes/web1/*' },
    ],
    ['await.pattern "a/**/b"', awaits('a/**/b')],
  ])('is refused with a reason: %s', (reason, body) => {
    expect(() => protobufCodec.encodeClientFrame({ requests: [{ id: 1, body }] })).toThrow(reason);
  });
});
