import { expect, test } from 'vitest';
import type { ServerConfiguration } from '../../src/cli/configuration/server-configuration.ts';
import { PolicyFileKeeper } from '../../src/cli/daemons/policy-file-keeper.ts';
import type { BindingDocument, PolicyDocument } from '../../src/protocol/scopes/index.ts';

const documentWith = (binding: Partial<BindingDocument>): PolicyDocument => ({
  realms: { agents: { tls: { issuer: 'PEM', identity: 'cn' } } },
  policies: { admin: [{ allow: ['acl.change'] }] },
  bindings: [{ realm: 'agents', policies: ['admin'], ...binding }],
});

test('a server warns once when applied policies make a whole realm administrators', () => {
  const logged: string[] = [];
  const keeper = new PolicyFileKeeper({} as ServerConfiguration, {
    warn: (_, message) => logged.push(message),
  });
  let apply: (document: PolicyDocument) => void = () => undefined;
  keeper.watch({
    status: () => ({ policies: documentWith({ principal: 'admin' }) }) as never,
    attachGateway: (gateway) => {
      apply = (document) => gateway.deliver([{ kind: 'access', revision: 1, document, revocations: [] }]);
      return {} as never;
    },
  });
  apply(documentWith({ where: { role: 'operator' } }));
  expect(logged).toEqual([]);
  apply(documentWith({}));
  apply(documentWith({}));
  expect(logged).toEqual([expect.stringContaining('gives everyone in the realm agents the policy admin')]);
});
