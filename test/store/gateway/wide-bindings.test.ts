import { expect, test } from 'vitest';
import type { PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { startGateway } from './harness.ts';

test('policies that make a whole realm administrators need force, unless they are in force already', async () => {
  const rig = await startGateway();
  try {
    const wide: PolicyDocument = {
      realms: { puppet: { tls: { issuer: rig.world.puppet.pem, identity: 'cn' } } },
      policies: { admin: [{ allow: ['acl.change', 'acl.get'] }] },
      bindings: [{ realm: 'puppet', policies: ['admin'] }],
    };
    const narrow = { ...wide, bindings: [{ realm: 'puppet', principal: 'web1', policies: ['admin'] }] };
    rig.gateway.deliver([{ kind: 'access', revision: 1, document: narrow, revocations: [] }]);
    const agent = await rig.greeted();
    const apply = (force: boolean) =>
      agent.request({ kind: 'acl_apply', document: Buffer.from(JSON.stringify(wide)), force });

    expect(await agent.failure(apply(false))).toMatchObject({
      code: 'ACCESS_REFUSED',
      message: expect.stringMatching(/^bindings\[0\] gives everyone in the realm puppet .* force$/) as string,
    });
    expect(rig.port.requests).toEqual([]);
    apply(true);
    await expect.poll(() => rig.port.requests).toHaveLength(1);
    rig.gateway.deliver([{ kind: 'access', revision: 2, document: wide, revocations: [] }]);
    apply(false);
    await expect.poll(() => rig.port.requests).toHaveLength(2);
  } finally {
    await rig.close();
  }
});
