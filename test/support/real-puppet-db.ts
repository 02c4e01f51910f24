/** Debian's PuppetDB with a PostgreSQL of its own, on loopback. It takes reports as Puppet's server sends them. */
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { TlsFiles } from '../../src/orchestration/puppetdb/index.ts';
import { issue, makeCa } from './certificates.ts';
import type { ReportedRun } from './plain-nodes.ts';
import { eventually, freeBasePort, sleep } from './process-cluster.ts';
import type { SitePuppetServer } from './site-puppet-server.ts';

const execute = promisify(execFile);
const jar = '/usr/share/puppetdb/puppetdb.jar';
const bootstrap = '/etc/puppetdb/bootstrap.cfg';
const authorization = '/etc/puppetdb/conf.d/auth.conf';
/** Only for what will never come: on a busy machine everything takes long. */
const patienceMs = 270_000;
const postgresVersions = '/usr/lib/postgresql';

export const postgresBinaries = (): string | undefined => {
  if (!existsSync(postgresVersions)) return undefined;
  const version = readdirSync(postgresVersions)
    .toSorted((a, b) => Number(a) - Number(b))
    .at(-1);
  return version === undefined ? undefined : join(postgresVersions, version, 'bin');
};

/** What the tests need and this machine does not have. */
export const missingForPuppetDb = (): string | undefined => {
  if (!existsSync(jar) || !existsSync(bootstrap)) return 'puppetdb';
  if (postgresBinaries() === undefined) return 'postgresql';
  return spawnSync('java', ['-version']).status === 0 ? undefined : 'default-jre-headless';
};

/** PostgreSQL refuses to run as root. */
export const postgresUser = async (): Promise<{ readonly uid?: number; readonly gid?: number }> => {
  if (process.getuid?.() !== 0) return {};
  const [uid, gid] = await Promise.all(
    ['-u', '-g'].map(async (which) => Number((await execute('id', [which, 'postgres'])).stdout)),
  );
  return { ...(uid !== undefined && { uid }), ...(gid !== undefined && { gid }) };
};

/** Its own certificate, and that of the one client that may ask. */
interface Certificates {
  readonly own: { readonly certificate: string; readonly key: string };
  readonly tls: TlsFiles;
  readonly clients: readonly string[];
}

const madeCertificates = async (file: (name: string, text: string) => string): Promise<Certificates> => {
  const ca = await makeCa('puppet');
  const own = await issue(ca, { cn: 'puppetdb', server: ['localhost'] });
  const client = await issue(ca, { cn: 'futurestore', client: true });
  return {
    own: { certificate: file('puppetdb.pem', own.cert), key: file('puppetdb.key', own.key) },
    tls: {
      ca: file('ca.pem', ca.cert),
      certificate: file('futurestore.pem', client.cert),
      key: file('futurestore.key', client.key),
    },
    clients: ['futurestore'],
  };
};

/** The Puppet server's certificate serves both. */
const certificatesOf = (site: SitePuppetServer): Certificates => {
  const own = {
    certificate: site.path('ssl', 'certs', 'puppet.pem'),
    key: site.path('ssl', 'private_keys', 'puppet.pem'),
  };
  return { own, tls: { ca: site.authorities, ...own }, clients: ['puppet', 'compiler'] };
};

export class RealPuppetDb {
  readonly url: URL;
  /** For the only client that may ask. */
  readonly tls: TlsFiles;
  readonly #directories: readonly string[];
  readonly #children: ChildProcess[] = [];
  /** The options with which PostgreSQL's tools reach the database. */
  #address: readonly string[] = [];

  private constructor(port: number, tls: TlsFiles, directories: readonly string[]) {
    this.url = new URL(`https://localhost:${port}`);
    this.tls = tls;
    this.#directories = directories;
  }

  /** `site`: the Puppet server that it stands beside. */
  static async start(site?: SitePuppetServer): Promise<RealPuppetDb> {
    const [directory = '', data = ''] = ['puppetdb', 'postgresql'].map((name) =>
      mkdtempSync(join(tmpdir(), `futurestore-${name}-`)),
    );
    const port = site?.puppetDbPort ?? (await freeBasePort());
    const file = (name: string, text: string): string => {
      writeFileSync(join(directory, name), text);
      return join(directory, name);
    };
    const { own, tls, clients } = site === undefined ? await madeCertificates(file) : certificatesOf(site);
    const puppetDb = new RealPuppetDb(port, tls, [directory, data]);
    try {
      await puppetDb.#startPostgres(data, port + 1);
      for (const name of ['var', 'conf.d']) mkdirSync(join(directory, name));
      // Without it PuppetDB does not start.
      file('conf.d/auth.conf', readFileSync(authorization, 'utf8'));
      // It would ask its makers for a newer version otherwise.
      file(
        'conf.d/puppetdb.ini',
        `[global]
vardir = ${directory}/var
[database]
subname = //127.0.0.1:${port + 1}/puppetdb
username = puppetdb
password = none
[puppetdb]
disable-update-checking = true
certificate-allowlist = ${file('allowed', `${clients.join('\n')}\n`)}
[jetty]
ssl-host = 127.0.0.1
ssl-port = ${port}
ssl-cert = ${own.certificate}
ssl-key = ${own.key}
ssl-ca-cert = ${tls.ca}
`,
      );
      // It lives for seconds, so its code is not worth much compiling.
      const java = ['-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', jar, 'clojure.main'];
      const service = ['-m', 'puppetlabs.puppetdb.core', 'services'];
      const log = file('puppetdb.log', '');
      const server = puppetDb.#spawn(log, 'java', [
        ...java,
        ...service,
        '--config',
        join(directory, 'conf.d'),
        '--bootstrap-config',
        bootstrap,
      ]);
      await puppetDb.#ready(server, log);
    } catch (error) {
      await puppetDb.close();
      throw error;
    }
    return puppetDb;
  }

  /** It compiles itself when it starts, which takes half a minute of a processor. */
  async #ready(server: ChildProcess, log: string): Promise<void> {
    const endMs = performance.now() + patienceMs;
    let answer = '';
    while (answer !== '200') {
      if (server.exitCode !== null || performance.now() > endMs)
        throw new Error(`PuppetDB does not answer (${answer}): ${readFileSync(log, 'utf8').slice(-2_000)}`);
      await sleep(500);
      answer = await this.#ask('GET', '/pdb/meta/v1/server-time').then(({ status }) => `${status}`, String);
    }
  }

  async #startPostgres(data: string, port: number): Promise<void> {
    const binaries = postgresBinaries() ?? '';
    const user = await postgresUser();
    const { uid, gid } = user;
    if (uid !== undefined && gid !== undefined) chownSync(data, uid, gid);
    const options = { ...user, cwd: data };
    const made = ['-D', data, '-U', 'puppetdb', '-A', 'trust', '-E', 'UTF8', '--locale=C', '--no-sync'];
    await execute(join(binaries, 'initdb'), made, options);
    const settings = ['listen_addresses=127.0.0.1', 'unix_socket_directories=', 'fsync=off'];
    const flags = settings.flatMap((setting) => ['-c', setting]);
    this.#spawn('/dev/null', join(binaries, 'postgres'), ['-D', data, '-p', `${port}`, ...flags], options);
    const address = ['-h', '127.0.0.1', '-p', `${port}`, '-U', 'puppetdb'];
    this.#address = address;
    const isDone = (program: string, args: readonly string[]): Promise<boolean> =>
      execute(join(binaries, program), [...address, ...args]).then(
        () => true,
        () => false,
      );
    await eventually('PostgreSQL answers', () => isDone('createdb', ['puppetdb']));
    // PuppetDB does not start without it.
    await execute(join(binaries, 'psql'), [...address, '-c', 'create extension pg_trgm', 'puppetdb']);
  }

  #spawn(
    log: string,
    program: string,
    args: readonly string[],
    options: { readonly uid?: number; readonly gid?: number } = {},
  ): ChildProcess {
    const output = openSync(log, 'a');
    const child = spawn(program, args, { ...options, stdio: ['ignore', output, output] });
    closeSync(output);
    this.#children.push(child);
    return child;
  }

  /** Those of PuppetDB and PostgreSQL, with its open connections. */
  get pids(): readonly number[] {
    return this.#children.flatMap(({ pid = 0 }) => {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
      return [pid, ...children.map(Number)];
    });
  }

  /** The answer to a query in PQL. */
  async query(pql: string): Promise<readonly Record<string, unknown>[]> {
    const { status, text } = await this.#ask('GET', `/pdb/query/v4?query=${encodeURIComponent(pql)}`);
    if (status !== 200) throw new Error(`PuppetDB does not answer ${pql}: ${text}`);
    return JSON.parse(text) as Record<string, unknown>[];
  }

  #ask(method: string, path: string, body = ''): Promise<{ readonly status: number; readonly text: string }> {
    const { ca = '', certificate = '', key = '' } = this.tls;
    const pem = { ca: readFileSync(ca), cert: readFileSync(certificate), key: readFileSync(key) };
    return new Promise((resolve, reject) => {
      const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
      const asked = request(new URL(path, this.url), { ...pem, method, headers, agent: false }, (answer) => {
        let text = '';
        answer.on('data', (data: Buffer) => (text += data.toString()));
        answer.once('end', () => resolve({ status: answer.statusCode ?? 0, text }));
      });
      asked.once('error', reject);
      asked.end(body);
    });
  }

  /** The node has run just now. Resolves when PuppetDB has stored the report. */
  async run(certname: string, { status, failures = {} }: ReportedRun): Promise<void> {
    const now = new Date().toISOString();
    const nowhere = { file: null, line: null, containment_path: null };
    const report = {
      certname,
      environment: 'production',
      puppet_version: '7.23.0',
      report_format: 12,
      configuration_version: '1',
      start_time: now,
      end_time: now,
      producer_timestamp: now,
      producer: 'puppet',
      transaction_uuid: null,
      catalog_uuid: null,
      code_id: null,
      cached_catalog_status: 'not_used',
      status,
      noop: false,
      noop_pending: false,
      corrective_change: false,
      metrics: [],
      logs: [],
      resources: Object.entries(failures).map(([resource, message]) => {
        const [, resource_type, resource_title] = /^(\w+)\[(.*)\]$/.exec(resource) ?? [];
        const event = { status: 'failure', timestamp: now, property: 'ensure', name: 'ensure', message };
        return {
          ...nowhere,
          resource_type,
          resource_title,
          timestamp: now,
          skipped: false,
          corrective_change: false,
          events: [{ ...event, old_value: 'absent', new_value: 'file', corrective_change: false }],
        };
      }),
    };
    const about = { certname, environment: 'production', producer_timestamp: now, producer: 'puppet' };
    const values = { os: { family: 'RedHat', name: 'Rocky', release: { full: '9.4', major: '9' } } };
    await this.command('replace_facts&version=5', { ...about, values });
    await this.command('store_report&version=8', report);
  }

  /** As if it had been rebuilt without its data. */
  async empty(): Promise<void> {
    await execute(join(postgresBinaries() ?? '', 'psql'), [
      ...this.#address,
      '-c',
      'truncate certnames cascade',
      'puppetdb',
    ]);
  }

  /** What `puppet node deactivate` does. */
  async deactivate(certname: string): Promise<void> {
    const content = { certname, producer_timestamp: new Date().toISOString() };
    await this.command('deactivate_node&version=3', content);
  }

  /** Resolves when the command is in the queue, as Puppet's does. */
  async submitDeactivation(certname: string): Promise<void> {
    await this.#submit('deactivate_node&version=3', {
      certname,
      producer_timestamp: new Date().toISOString(),
    });
  }

  /** Likewise. The catalog has only these exported resources. */
  async submitCatalog(
    certname: string,
    uuid: string,
    exported: readonly { readonly type: string; readonly title: string; readonly parameters: object }[],
  ): Promise<void> {
    const resources = exported.map((resource) => ({
      ...resource,
      exported: true,
      tags: [],
      file: 'site.pp',
      line: 1,
    }));
    const catalog = {
      certname,
      version: '1',
      environment: 'production',
      transaction_uuid: uuid,
      catalog_uuid: uuid,
      code_id: null,
      producer: 'puppet',
      producer_timestamp: new Date().toISOString(),
      edges: [],
      resources,
    };
    await this.#submit('replace_catalog&version=9', catalog);
  }

  async #submit(
    name: string,
    content: { readonly certname: string; readonly producer_timestamp: string },
  ): Promise<void> {
    const { status } = await this.#ask(
      'POST',
      `/pdb/cmd/v1?command=${name}&certname=${content.certname}`,
      JSON.stringify(content),
    );
    if (status !== 200) throw new Error(`PuppetDB did not take ${name}: HTTP status ${status}`);
  }

  /** PuppetDB answers queries, but stores no catalog or deactivation until the returned function is called. */
  async delayQueue(): Promise<() => Promise<void>> {
    const address = ['-h', '127.0.0.1', '-p', `${Number(this.url.port) + 1}`, '-U', 'puppetdb'];
    const psql = spawn(join(postgresBinaries() ?? '', 'psql'), [...address, '-qAt', 'puppetdb']);
    this.#children.push(psql);
    psql.stdin.write("begin; lock table certnames, catalogs in exclusive mode; select 'locked';\n");
    await once(psql.stdout, 'data');
    return async () => {
      psql.stdin.end('commit;\n');
      await once(psql, 'exit');
    };
  }

  /** Resolves when PuppetDB has stored it. */
  async command(
    name: string,
    content: { readonly certname: string; readonly [field: string]: unknown },
  ): Promise<void> {
    const command = `command=${name}&certname=${content.certname}&secondsToWaitForCompletion=60`;
    const { status, text } = await this.#ask('POST', `/pdb/cmd/v1?${command}`, JSON.stringify(content));
    if (status !== 200) throw new Error(`PuppetDB did not take ${name}: HTTP status ${status}, ${text}`);
  }

  async close(): Promise<void> {
    for (const child of this.#children.toReversed()) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      const ended = once(child, 'exit');
      // PostgreSQL ends its own processes then, and does not wait for its clients.
      child.kill('SIGQUIT');
      if (child.spawnfile === 'java') child.kill('SIGKILL');
      await ended;
    }
    for (const directory of this.#directories) rmSync(directory, { recursive: true, force: true });
  }
}
