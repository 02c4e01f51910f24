/** A server's own policy file, with mistakes that compile. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { PolicyFileKeeper } from '../../src/cli/daemons/policy-file-keeper.ts';
import { readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const directory = temporaryDirectory();
const file = join(directory.path, 'policy.yaml');
const serverFile = join(directory.path, 'server-1', 'server.yaml');
let original: string;

beforeAll(async () => {
  await initCluster({ directory: directory.path, servers: 1, hosts: [], basePort: 7421, nowMs });
  original = readFileSync(file, 'utf8');
});
afterAll(() => directory.remove());

/** Replaces the principal in the administrator's binding. */
const bindAdminTo = (text: string): void => writeFileSync(file, original.replace('principal: admin, ', text));

const mistakes = [
  ['', 'gives everyone in the realm agents the policy admin'],
  ["where: { node: 'admin*' }, ", 'would match no principal'],
];

test.each(mistakes)("with %j, check-config refuses the server's settings", async (text, problem) => {
  bindAdminTo(text);
  const { code, stderr } = await runCommand(['check-config', serverFile]);
  expect(code).not.toBe(0);
  expect(stderr).toContain(problem);
});

test('acl recover makes a whole realm administrators only with force', async () => {
  bindAdminTo('');
  const keeper = new PolicyFileKeeper(readServerConfiguration(serverFile), { warn() {} });
  keeper.watch({
    status: () => ({}) as never,
    attachGateway: (gateway) =>
      ({
        submit: ([{ request }]: [{ request: number }]) =>
          gateway.deliver([
            { kind: 'answer', request, body: { kind: 'access_changed', revision: 5 } } as never,
          ]),
      }) as never,
  });
  await expect(keeper.recover({ force: false })).rejects.toThrow('or use --force');
  expect(await keeper.recover({ force: true })).toMatchObject({ revision: 5 });
});

test('acl check refuses two values for a single claim, as the servers refuse such a token', async () => {
  const jwt = "{ issuer: 'https://sso', audience: a, algorithms: [ES256], keys: '{}', identity: sub }";
  writeFileSync(
    file,
    original.replace(/^realms:\n/m, `$&  sso: { jwt: ${jwt}, vars: { team: 'claim:team' } }\n`),
  );
  const check = [
    'acl',
    'check',
    '--policy',
    file,
    '--as',
    'sso:bob',
    'get',
    'x',
    '--var',
    'team=contractors',
  ];
  expect(await runCommand(check)).toMatchObject({ code: 0 });
  expect((await runCommand([...check, '--var', 'team=staff'])).stderr).toContain('servers refuse a token');
});
