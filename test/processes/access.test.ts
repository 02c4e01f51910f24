/** What an administrator does with access on real servers: policies that would lock people out, the way back in, users, and tokens. */
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { exitCodes } from '../../src/cli/command/exit-codes.ts';
import { connectWithProfile, sectionOfProfile } from '../../src/client/index.ts';
import { planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { planOf, runOf, stepOf } from '../orchestration/plans/engine/support/plans.ts';
import { token, tokenKey, tokenRealm } from '../store/gateway/token-issuer.ts';
import { applyPolicies } from '../support/apply-policies.ts';
import { eventually, ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

describe('access to a cluster', () => {
  let cluster: ProcessCluster;
  let initial: PolicyDocument;
  beforeAll(async () => {
    cluster = await ProcessCluster.start();
    initial = parse(readFileSync(cluster.path('policy.yaml'), 'utf8')) as PolicyDocument;
  });
  afterAll(() => cluster.close());

  const as = (who: string, ...args: readonly string[]): Promise<CommandResult> =>
    run([...args, '--profile', cluster.path(`${who}.yaml`)], { cwd: cluster.path() });
  const apply = (document: object, ...flags: readonly string[]): Promise<CommandResult> => {
    writeFileSync(cluster.path('other.yaml'), stringify(document));
    return as('admin', 'acl', 'apply', 'other.yaml', ...flags);
  };
  const recover = (...flags: readonly string[]): Promise<CommandResult> =>
    run(['acl', 'recover', '--config', cluster.configuration(2), ...flags]);

  test('a server that alone has reloaded another CA is reported everywhere, until it has the same again', async () => {
    const original = readFileSync(cluster.path('policy.yaml'), 'utf8');
    const reloadThird = async (text: string, differing: number): Promise<void> => {
      writeFileSync(cluster.path('policy.yaml'), text);
      process.kill(cluster.processId(3), 'SIGHUP');
      for (const id of [1, 2])
        await eventually(
          `${differing} servers differ from server ${id}`,
          async () => (await cluster.metric(id, 'futurestore_servers_with_other_policies')) === differing,
        );
    };
    const authorities = ['agents.pem', 'servers.pem'].map((name) => readFileSync(cluster.path('ca', name)));
    writeFileSync(cluster.path('both.pem'), Buffer.concat(authorities));
    await reloadThird(original.replace('issuer: ca/agents.pem', 'issuer: both.pem'), 1);
    for (const command of [['status'], ['doctor', '--node', 'web1'], ['acl', 'diff', 'policy.yaml']]) {
      const { stdout, stderr } = await as('admin', ...command);
      expect(stdout + stderr).toContain('policies differ from those of server-');
    }
    await eventually('it is logged', async () => cluster.log(1).includes('differ from those of server-3'));
    await reloadThird(original, 0);
  });

  test('a revocation list that the servers do not have is refused, even with force', async () => {
    const tls = { issuer: 'ca/agents.pem', identity: 'cn', crl: cluster.path('missing.pem') };
    const { code, stderr } = await apply(
      { ...initial, realms: { agents: { tls, vars: { node: 'cn' } } } },
      '--force',
    );
    expect(stderr).toMatch(/not applied, because on server-\d .*missing\.pem does not exist/);
    expect(code).toBe(exitCodes.conflict);
  });

  test('policies that leave their author acl.change without acl.get are refused', async () => {
    const { stderr } = await apply({
      ...initial,
      policies: { ...initial.policies, admin: [{ allow: ['acl.change'] }] },
    });
    expect(stderr).toContain('could no longer change policies (acl.get)');
  });

  test('a user takes one command and one file, and is out after one command', async () => {
    const authorities = ['agents', 'servers'].map((name) =>
      readFileSync(cluster.path('ca', `${name}.pem`), 'utf8'),
    );
    // As `init --puppet-ca` leaves it.
    writeFileSync(cluster.path('ca', 'puppet.pem'), authorities[1] ?? '');
    expect(await as('admin', 'user', 'add', 'alice', '--role', 'admin')).toMatchObject({ code: 0 });
    expect(sectionOfProfile(cluster.path('alice.yaml'), 'readers_ca')?.value).toBe(authorities.join(''));
    expect(statSync(cluster.path('alice.yaml')).mode & 0o777).toBe(0o600);
    expect(await as('alice', 'user', 'add', 'bob', '--role', 'viewer')).toMatchObject({
      code: 0,
      stderr: '',
    });
    writeFileSync(cluster.path('ask.yaml'), 'steps: [{ name: ask, approve: Go on }]\n');
    const schedule = ['schedule', 'add', 'yearly', './ask.yaml', '--every', '0 0 1 1 *', '--replace'];
    expect(await as('alice', ...schedule)).toMatchObject({ code: 0 });
    // Adding it again as it is gives it a new author.
    expect(await as('admin', ...schedule)).toMatchObject({ code: 0 });
    expect((await as('bob', 'get', 'schedules/yearly', '--json')).stdout).toContain('"agents:admin"');
    expect(await as('bob', 'status')).toMatchObject({ code: 0 });
    expect(await as('bob', 'resolve', 'nodes/bob/out/x', 'y')).toMatchObject({
      code: exitCodes.notPermitted,
    });
    expect((await as('admin', 'acl', 'diff', 'policy.yaml')).stdout).toBe('no differences\n');

    expect(await as('admin', 'user', 'remove', 'alice')).toMatchObject({ code: 0 });
    expect(readFileSync(cluster.path('policy.yaml'), 'utf8')).toMatch(/^# Access policies(?![^]*alice)/);
    // A new laptop: the certificate on the old one stays revoked.
    expect(await as('admin', 'user', 'add', 'alice', '--role', 'admin', '--out', 'new.yaml')).toMatchObject({
      code: 0,
    });
    expect(await as('new', 'status')).toMatchObject({ code: 0 });
    expect(await as('alice', 'status')).toMatchObject({ code: exitCodes.notPermitted });

    expect(await as('bob', 'user', 'add', 'eve', '--role', 'admin')).toMatchObject({
      code: exitCodes.notPermitted,
    });
    expect(existsSync(cluster.path('eve.yaml'))).toBe(false);
  });

  test("a deny that depends on a token's claim holds for runs, and no client is shown the claims", async () => {
    const { key, jwk } = await tokenKey();
    await applyPolicies(
      cluster,
      {
        realms: { ...initial.realms, people: { ...tokenRealm([jwk]), vars: { team: 'claim:team' } } },
        policies: { ...initial.policies, 'not-db': [{ deny: ['resolve'], on: 'nodes/db1/**' }] },
        bindings: [...initial.bindings, { where: { team: 'contractors' }, policies: ['admin', 'not-db'] }],
      },
      'other.yaml',
    );
    const { endpoints, ca } = parse(readFileSync(cluster.path('admin.yaml'), 'utf8')) as Record<
      string,
      unknown
    >;
    writeFileSync(cluster.path('token'), await token({ key, claims: { team: 'contractors' } }));
    writeFileSync(cluster.path('contractor.yaml'), stringify({ endpoints, ca, token_file: 'token' }));
    const contractor = connectWithProfile(cluster.path('contractor.yaml'));
    onTestFinished(() => contractor.close());
    await contractor.resolve(
      planRunKey('release', 'r1'),
      writePlanRun(runOf(planOf(stepOf('db', { targets: ['db1'] })))),
    );
    const { value } = await contractor.await(planResultKey('release', 'r1'));
    expect(JSON.parse(Buffer.from(value ?? []).toString())).toMatchObject({
      cause: 'people:build-7 may not resolve nodes/db1/orders/r1/db.1: no policy allows it',
    });
    expect(await contractor.get(planRunKey('release', 'r1'))).not.toHaveProperty('author');
  });

  test('a managed policy file that is overridden is reported', async () => {
    const file = cluster.path('policy.yaml');
    expect((await as('admin', 'status')).stdout).not.toContain('differ');
    writeFileSync(file, `# Managed by Ansible\n${readFileSync(file, 'utf8')}`);
    expect((await apply(initial)).stderr).toContain(
      `the applied policies differ from the managed file ${file}`,
    );
    expect((await as('admin', 'status')).stdout).toContain('futurestore acl recover --config');
    expect(await recover('--check')).toMatchObject({
      code: exitCodes.conflict,
      stdout: expect.stringContaining('bob') as string,
    });
  });

  test("after a lock-out, a server's own shell gets back in, but only with the server's key", async () => {
    expect(await apply({ ...initial, bindings: [] }, '--force')).toMatchObject({ code: 0 });
    const unsigned = await fetch(`http://127.0.0.1:${cluster.port + 21}/policy/recover`, {
      method: 'POST',
      headers: { authorization: `Futurestore ${Date.now()} ${'0'.repeat(64)}` },
    });
    expect(unsigned.status).toBe(403);
    expect(await as('admin', 'status')).toMatchObject({ code: exitCodes.notPermitted });
    expect(await recover()).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('all servers now use') as string,
    });
    expect(await as('admin', 'status')).toMatchObject({ code: 0 });
    expect(await recover('--check')).toMatchObject({ code: 0 });
    await expect.poll(() => cluster.log(1)).toContain('"principal":"server:server-2"');
  });
});
