/** puppetlabs-postgresql hashes a role's password. With a real PostgreSQL, the login must work, or Puppet must have refused. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { eventually, ProcessCluster } from '../support/process-cluster.ts';
import { publicModules, type Edition } from '../support/public-modules.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';
import { postgresBinaries, postgresUser } from '../support/real-puppet-db.ts';

const password = 'Pg7xQ2mVb9Ls4Kd1';
const key = 'shared/db/password';
const binaries = postgresBinaries();

interface Postgres {
  /** It has the only socket. */
  readonly directory: string;
  readonly owner: string;
  readonly logsIn: (role: string, password: string) => boolean;
  readonly roles: () => string;
}

const startPostgres = async (): Promise<Postgres> => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-postgres-'));
  const user = await postgresUser();
  if (user.uid !== undefined && user.gid !== undefined) chownSync(directory, user.uid, user.gid);
  const owner = user.uid === undefined ? userInfo().username : 'postgres';
  const options = { ...user, cwd: directory };
  const program = (name: string): string => join(binaries ?? '', name);
  execFileSync(program('initdb'), ['-D', 'data', '-A', 'trust', '--locale=C', '--no-sync'], options);
  writeFileSync(join(directory, 'data', 'pg_hba.conf'), `local all ${owner} trust\nlocal all all md5\n`);
  const server = spawn(program('postgres'), ['-D', 'data', '-h', '', '-k', directory, '-F'], {
    ...options,
    stdio: 'ignore',
  });
  const exited = once(server, 'exit');
  onTestFinished(async () => {
    server.kill('SIGQUIT');
    await exited;
    rmSync(directory, { recursive: true });
  });
  const roles = (role: string, PGPASSWORD = ''): string =>
    spawnSync(
      program('psql'),
      ['-h', directory, '-U', role, '-wAtXc', 'SELECT rolname FROM pg_roles', 'postgres'],
      { env: { PGPASSWORD }, encoding: 'utf8' },
    ).stdout;
  await eventually('PostgreSQL answers', () => Promise.resolve(roles(owner) !== ''));
  return {
    directory,
    owner,
    logsIn: (role, secret) => roles(role, secret) !== '',
    roles: () => roles(owner),
  };
};

// Promise: puppet-placeholders
test.for<Edition>(['Debian', 'current'])(
  "with %s modules, a role's password from a future works, or Puppet refuses it",
  { timeout: 600_000 },
  async (edition, { skip }) => {
    const modules = publicModules(edition, ['postgresql', 'stdlib']);
    const missing =
      (puppetVersion ? undefined : 'puppet-agent') ?? (binaries ? modules.missing : 'postgresql');
    skip(missing !== undefined, `this needs ${missing}`);

    const postgres = await startPostgres();
    const cluster = await ProcessCluster.create({ servers: 1 });
    const agents = new PuppetAgents(cluster);
    onTestFinished(async () => {
      await agents.close();
      await cluster.close();
    });
    cluster.startServer(1);
    await cluster.ready();
    for (const [name, directory] of modules.found) symlinkSync(directory, join(agents.modules, name));
    await agents.add('db');
    await (await cluster.connect()).resolve(key, password, { sensitive: true });

    // The real class would manage this machine's own PostgreSQL.
    const apply = (role: string, value: string): Promise<{ code: number | null; output: string }> =>
      agents.apply(
        'db',
        `class postgresql::server { $_version = '15' $password_encryption = 'scram-sha-256' }
         include postgresql::server
         postgresql::server::role { '${role}':
           password_hash => ${value}, db => 'postgres', port => 5432, connect_settings => { 'PGHOST' => '${postgres.directory}' },
           psql_user => '${postgres.owner}', psql_group => '${postgres.owner}', psql_path => '${binaries}/psql',
           module_workdir => '${postgres.directory}',
         }`,
      ).ended;

    const token = await apply('shop', `futurestore::placeholder('${key}', { 'type' => 'token' })`);
    // Debian's release first tests whether the password is already a hash.
    expect(token.output).toMatch(
      edition === 'Debian'
        ? /^Error: .*the placeholder for shared\/db\/password is compared/m
        : /^Error: .*computed from the placeholder for shared\/db\/password.*Postgresql_psql/m,
    );
    expect([token.code, postgres.roles()]).toEqual([1, expect.not.stringContaining('shop')]);

    // Debian's release is older than the module's support for Deferreds.
    if (edition === 'Debian') return;
    const advised = /Deferred\('futurestore::await', .*?\)/.exec(token.output)?.[0] ?? '';
    const { code, output } = await apply('shop', advised);
    expect(code, output).toBe(2);
    expect([postgres.logsIn('shop', password), postgres.logsIn('shop', 'wrong')]).toEqual([true, false]);
    expect(token.output + output).not.toContain(password);
  },
);
