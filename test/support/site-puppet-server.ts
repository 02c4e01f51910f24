/**
 * A real Puppet server (Debian's) in a directory, on loopback, with a certificate authority of its own. All test files of a run share
 * one, since it needs a minute to start. So each file has its own environment there, and gives its nodes names that no other file uses:
 *
 *     const site = await sitePuppetServer();
 *     const environment = site.environment('shop'); // The directory: modules, manifests and data are in there.
 *     await agents.addServed('web1.shop', site.port, { take: ['apply'], classes: 'server' }, 'environment = shop');
 */
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join, resolve as resolvePath } from 'node:path';
import { promisify } from 'node:util';
import { eventually, freeBasePort } from './process-cluster.ts';
import { puppetVersion } from './puppet-agents.ts';

const execute = promisify(execFile);
const jar = '/usr/share/puppetserver/puppetserver.jar';
/** Names the socket of the process that starts the Puppet server when somebody connects, and tells where it is. */
const socketVariable = 'FUTURESTORE_SITE_PUPPET_SERVER';
const packaged = '/etc/puppet/puppetserver';
const vendorRuby = '/usr/lib/puppetserver/ruby/vendor_ruby';
const puppetDbTerminus = '/usr/lib/ruby/vendor_ruby/puppet/indirector/catalog/puppetdb.rb';
/** Only for what will never come: on a busy machine everything takes long. */
const patienceMs = 280_000;

/** The Debian package that the tests need and this machine does not have. */
export const missingForPuppetServer = (): string | undefined => {
  if (!existsSync(jar) || !existsSync(packaged)) return 'puppetserver';
  if (!puppetVersion) return 'puppet-agent';
  return spawnSync('java', ['-version']).status === 0 ? undefined : 'default-jre-headless';
};

interface Place {
  readonly directory: string;
  readonly port: number;
  readonly certname: string;
  readonly puppetDbPort: number;
}

interface PuppetServerOptions {
  /** Default: 1. */
  readonly jrubyInstances?: number;
  /** Also starts a server named `compiler`, with the same CA, code and PuppetDB. */
  readonly secondCompiler?: boolean;
}

export interface StartingPuppetServers {
  /** Their files and certificates exist already. */
  readonly servers: readonly [SitePuppetServer, ...SitePuppetServer[]];
  readonly pids: readonly number[];
  /** Resolves when all of them answer. */
  readonly ready: () => Promise<void>;
  /** As `systemctl reload puppetserver` does. */
  readonly reload: () => Promise<void>;
  readonly close: () => Promise<void>;
}

export class SitePuppetServer implements Place {
  readonly directory: string;
  /** On localhost. */
  readonly port: number;
  readonly certname: string;
  /** Where a PuppetDB is expected. While there is none, agents are served nevertheless. */
  readonly puppetDbPort: number;

  constructor({ directory, port, certname, puppetDbPort }: Place) {
    this.certname = certname;
    this.puppetDbPort = puppetDbPort;
    this.directory = directory;
    this.port = port;
  }

  path(...parts: string[]): string {
    return join(this.directory, ...parts);
  }

  /** PEM, the intermediate first: what agents get as their ca.pem. */
  get authorities(): string {
    return this.path('ca', 'ca_crt.pem');
  }

  /** PEM, a list of each authority. The server keeps it fresh. */
  get revocations(): string {
    return this.path('ca', 'ca_crl.pem');
  }

  /** The server's copy of our module. Its user may be unable to read the clone, such as one below /root. */
  get module(): string {
    return this.path('code', 'futurestore');
  }

  /** Makes an environment with our module. Gives its directory. */
  environment(name: string): string {
    const directory = this.path('code', 'environments', name);
    for (const part of ['manifests', 'modules', 'data'])
      mkdirSync(join(directory, part), { recursive: true });
    writeFileSync(join(directory, 'manifests', 'site.pp'), '');
    symlinkSync(this.module, join(directory, 'modules', 'futurestore'));
    return directory;
  }

  /** Lets the node classifier put a node into an environment. `more`: its `classes` and `parameters`. */
  classify(node: string, environment: string, more: object = {}): void {
    writeFileSync(this.path('code', `${node}.yaml`), JSON.stringify({ environment, ...more }));
  }

  /** `puppetserver ca …`: signs, revokes, lists. Gives what it has said. */
  async ca(...args: readonly string[]): Promise<string> {
    const config = ['--config', this.path('conf', 'puppet.conf')];
    const { stdout } = await execute('puppetserver', ['ca', ...args, ...config], {
      cwd: this.directory,
      env: { ...process.env, no_proxy: '*' },
    });
    return stdout;
  }

  /** What it has said since its start. */
  log(): string {
    return readFileSync(this.path('log', 'puppetserver.log'), 'utf8');
  }
}

const isRoot = process.getuid?.() === 0;
/** The service runs as this user of the package, so the functions of our module do, too. */
const ownUser = isRoot ? 'puppet' : userInfo().username;

const settingsOf = ({ directory, port, certname }: Place, code: string): string => `[main]
confdir = ${directory}/conf
codedir = ${code}
vardir = ${directory}/var
rundir = ${directory}/run
logdir = ${directory}/log
ssldir = ${directory}/ssl
cadir = ${directory}/ca
# Not the modules that happen to be installed on this machine.
basemodulepath = ${code}/modules
certname = ${certname}
dns_alt_names = puppet,localhost
server = localhost
serverport = ${port}
user = ${ownUser}
group = ${ownUser}
[server]
autosign = true
environment_timeout = 0
node_terminus = exec
external_nodes = ${directory}/conf/classifier
${existsSync(puppetDbTerminus) ? 'storeconfigs = true\nstoreconfigs_backend = puppetdb\nreports = puppetdb\n' : ''}`;

const configure = (place: Place, code: string, jrubyInstances: number): void => {
  const { directory, port } = place;
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text);
  for (const part of ['conf', 'conf.d', 'var', 'run', 'log', 'ruby', 'code/environments'])
    mkdirSync(join(directory, part), { recursive: true });
  write('conf/puppet.conf', settingsOf(place, code));
  write('conf/classifier', `#!/bin/sh\ncat "${code}/$1.yaml" 2>/dev/null || echo '{}'\n`);
  chmodSync(join(directory, 'conf/classifier'), 0o755);
  const puppetDb = `server_urls = https://localhost:${place.puppetDbPort}\nsoft_write_failure = true\n`;
  write('conf/puppetdb.conf', `[main]\n${puppetDb}`);
  for (const name of ['auth.conf', 'ca.conf', 'metrics.conf', 'web-routes.conf'])
    cpSync(join(packaged, 'conf.d', name), join(directory, 'conf.d', name));
  // Its own Ruby doesn't look at RUBYOPT.
  const quiet = join(directory, 'ruby', 'without_metadata_services.rb');
  cpSync(resolvePath('test', 'support', 'ruby', 'without_metadata_services.rb'), quiet);
  write('ruby/facter.rb', `require '${vendorRuby}/facter.rb'\nrequire '${quiet}'\n`);
  const own = {
    global: { 'logging-config': join(directory, 'logback.xml') },
    // It would ask its makers for a newer version otherwise.
    product: { 'check-for-updates': false },
    // As in Puppet Enterprise: the revocation list that agents get has no ordinary nodes.
    'certificate-authority': { 'enable-infra-crl': true },
    webserver: { 'client-auth': 'want', 'ssl-host': '127.0.0.1', 'ssl-port': port },
    'jruby-puppet': {
      'ruby-load-path': [join(directory, 'ruby'), vendorRuby],
      'gem-home': join(directory, 'gems'),
      'gem-path': [join(directory, 'gems'), '/usr/lib/puppetserver/vendored-jruby-gems'],
      'server-conf-dir': join(directory, 'conf'),
      'server-code-dir': code,
      'server-var-dir': join(directory, 'var'),
      'server-run-dir': join(directory, 'run'),
      'server-log-dir': join(directory, 'log'),
      'max-active-instances': jrubyInstances,
    },
  };
  write('conf.d/own.conf', JSON.stringify(own));
  const services = ['bootstrap.cfg', 'ca.cfg'].map((name) =>
    readFileSync(join(packaged, 'services.d', name), 'utf8'),
  );
  write('bootstrap.cfg', services.join('\n').replace(/^.*analytics.*$/m, ''));
  write(
    'logback.xml',
    `<configuration><appender name="OUT" class="ch.qos.logback.core.ConsoleAppender"><encoder>
<pattern>%d %-5p %m%n</pattern></encoder></appender><root level="info"><appender-ref ref="OUT"/></root></configuration>`,
  );
};

const launch = async (site: SitePuppetServer): Promise<ChildProcess> => {
  const { directory } = site;
  chmodSync(directory, 0o755);
  if (isRoot) await execute('chown', ['--recursive', `${ownUser}:${ownUser}`, directory]);
  const log = openSync(site.path('log', 'puppetserver.log'), 'a');
  const java = [
    '-Xms512m',
    '-Xmx1g',
    // It lives for minutes, so its code is not worth much compiling.
    '-XX:TieredStopAtLevel=1',
    '-XX:+UseSerialGC',
    '-Djruby.logger.class=com.puppetlabs.jruby_utils.jruby.Slf4jLogger',
    '-Djruby.lib=/usr/share/jruby/lib',
  ];
  const files = ['--config', site.path('conf.d'), '--bootstrap-config', site.path('bootstrap.cfg')];
  const program = ['java', ...java, '-jar', jar, ...files, '--restart-file', site.path('run', 'restart')];
  const asOwnUser = isRoot ? ['--reuid', ownUser, '--regid', ownUser, '--init-groups'] : [];
  const child = spawn('setpriv', [...asOwnUser, ...program], { cwd: directory, stdio: ['ignore', log, log] });
  closeSync(log);
  return child;
};

/** They belong to the caller, unlike the shared one. */
export const startPuppetServers = async (
  options: PuppetServerOptions = {},
): Promise<StartingPuppetServers> => {
  const base = await freeBasePort();
  const placed = (certname: string, port: number): SitePuppetServer => {
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-puppet-server-'));
    return new SitePuppetServer({ directory, port, certname, puppetDbPort: base + 1 });
  };
  const primary = placed('puppet', base);
  const compilers = options.secondCompiler === true ? [placed('compiler', base + 3)] : [];
  const servers = [primary, ...compilers] as const;
  const children = new Map<SitePuppetServer, ChildProcess>();
  const close = async (): Promise<void> => {
    for (const child of children.values()) if (child.kill('SIGKILL')) await once(child, 'exit');
    for (const { directory } of servers) rmSync(directory, { recursive: true, force: true });
  };
  const isReady = ([site, child]: [SitePuppetServer, ChildProcess]): boolean => {
    if (child.exitCode !== null) throw new Error(`the Puppet server has ended: ${site.log().slice(-2_000)}`);
    return site.log().includes('Puppet Server has successfully started');
  };
  try {
    configure(primary, primary.path('code'), options.jrubyInstances ?? 1);
    cpSync(resolvePath('puppet'), primary.module, { recursive: true });
    await primary.ca('setup');
    for (const compiler of compilers) {
      configure(compiler, primary.path('code'), 1);
      // Only --ca-client works while the CA is not running.
      await primary.ca(
        'generate',
        '--ca-client',
        '--force',
        '--certname',
        compiler.certname,
        '--subject-alt-names',
        'localhost',
      );
      for (const part of ['ssl', 'ca']) cpSync(primary.path(part), compiler.path(part), { recursive: true });
    }
    for (const site of servers) children.set(site, await launch(site));
  } catch (error) {
    await close();
    throw error;
  }
  const ready = (): Promise<void> =>
    eventually(
      'the Puppet server answers',
      async () => [...children].every(isReady),
      patienceMs * servers.length,
    ).catch((error: unknown) => {
      throw new Error(
        `${String(error)}\nThe log of ${primary.certname} ends with:\n${primary.log().slice(-2_000)}`,
      );
    });
  const reload = async (): Promise<void> => {
    for (const [site, child] of children) {
      const starts = (): number => Number(readFileSync(site.path('run', 'restart'), 'utf8'));
      const before = starts();
      child.kill('SIGHUP');
      await eventually('the Puppet server has reloaded', async () => starts() > before, patienceMs);
    }
  };
  return { servers, pids: [...children.values()].flatMap(({ pid }) => pid ?? []), ready, reload, close };
};

/** The one that all test files share. The first one that asks for it waits until it has started. */
export const sitePuppetServer = (): Promise<SitePuppetServer> =>
  new Promise((resolve, reject) => {
    let answer = '';
    const connection = createConnection(process.env[socketVariable] ?? '');
    connection.on('data', (data) => (answer += data.toString()));
    connection.once('error', reject);
    connection.once('end', () => {
      const place = JSON.parse(answer) as Place | { readonly error: string };
      if ('error' in place) reject(new Error(place.error));
      else resolve(new SitePuppetServer(place));
    });
  });

/** Vitest calls it before the test files, in a process that outlives them. */
export const setup = (): (() => Promise<void>) => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-site-'));
  let started: Promise<StartingPuppetServers> | undefined;
  const listener = createServer((connection) => {
    started ??= startPuppetServers();
    started
      .then(async ({ servers, ready }) => {
        await ready();
        connection.end(JSON.stringify(servers[0]));
      })
      .catch((error: unknown) => connection.end(JSON.stringify({ error: String(error) })));
  });
  const socket = join(directory, 'socket');
  listener.listen(socket);
  process.env[socketVariable] = socket;
  return async () => {
    listener.close();
    await started?.then(
      ({ close }) => close(),
      () => undefined,
    );
    rmSync(directory, { recursive: true, force: true });
  };
};
