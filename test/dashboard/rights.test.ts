import { expect, test } from 'vitest';
import { FuturestoreError, type AccessState } from '../../src/client/index.ts';
import { RightsReader } from '../../src/dashboard/server/actions/rights.ts';
import type { RuleDocument } from '../../src/protocol/scopes/index.ts';

const principal = 'agents:ann';

const accessWith = (rules: readonly RuleDocument[], revoked: readonly string[] = []): AccessState => ({
  revision: 1,
  document: Buffer.from(
    JSON.stringify({
      realms: { agents: {} },
      policies: { own: rules },
      bindings: [{ realm: 'agents', principal: 'ann', policies: ['own'] }],
    }),
  ),
  revocations: revoked.map((name) => ({
    revocation: { kind: 'principal', realm: 'agents', name },
    revision: 1,
    untilMs: undefined,
  })),
});

test('a viewer who may not read the policies still gets its own permissions', async () => {
  const rules = [{ allow: ['resolve'], on: 'plans/**' }];
  const access = () => Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'refused'));
  const reader = new RightsReader({ rights: () => Promise.resolve(accessWith(rules)), access });
  const rights = await reader.read(principal);
  expect(rights.may('resolve', 'plans/release/runs/1')).toBe(true);
  expect(rights.may('resolve', 'nodes/web1/orders/*/*')).toBe(false);
  expect(rights.may('cluster.drain')).toBe(false);
  expect(await reader.read(principal)).toBe(rights);
});

test('administrators see who is revoked', async () => {
  const revoked: string[] = [];
  const access = () => Promise.resolve(accessWith([{ allow: ['acl.get'] }], revoked));
  const reader = new RightsReader({ rights: access, access });
  expect(await reader.read(principal)).toMatchObject({ revoked: new Set() });
  revoked.push('web1');
  expect(await reader.read(principal)).toMatchObject({ revoked: new Set(['agents:web1']) });
});
