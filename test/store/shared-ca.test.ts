import { expect, test } from 'vitest';
import { sharesCaWithClients } from '../../src/store/shared-ca.ts';
import { makeCa } from '../support/certificates.ts';

test("a realm shares the servers' CA if its issuer is that CA or is below it", async () => {
  const root = await makeCa('root');
  const [below, namesake] = [await makeCa('below', root), await makeCa('root')];
  const shares = (issuer: string): boolean =>
    sharesCaWithClients(root.cert, { realms: { tokens: {}, nodes: { tls: { issuer, identity: 'cn' } } } });
  expect([root, below, namesake].map(({ cert }) => shares(cert))).toEqual([true, true, false]);
});
