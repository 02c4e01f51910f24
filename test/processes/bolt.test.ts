/** Bolt through relays: a replay of its calls, and a real Bolt where one is installed. Three servers, and three nodes on this machine. */
import { execFile, spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, parseDocument, stringify } from 'yaml';
import type { Client } from '../../src/client/index.ts';
import { listShownRuns, planTexts } from '../../src/orchestration/operations/index.ts';
import { certificateKey, connectionKey, nodeRecordKey } from '../../src/protocol/keys/index.ts';
import { token, tokenKey, tokenRealm } from '../store/gateway/token-issuer.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import { argumentsOf, largeUpload, recorded } from './bolt/calls.ts';
import type { RecordedCall } from './bolt/calls.ts';
import { Gates } from './bolt/gates.ts';

const isInstalled = (program: string): boolean =>
  spawnSync('sh', ['-c', `command -v ${program}`]).status === 0;
const hasRuby = isInstalled('ruby');
const canSudo = process.getuid?.() === 0 && isInstalled('sudo');
const hasBolt = hasRuby && canSudo && isInstalled('bolt') && isInstalled('puppet');
if (!hasRuby) console.warn("SKIPPED: ruby is not installed, so Bolt's calls are not replayed");
if (!hasBolt)
  console.warn('SKIPPED: no real Bolt runs through relays: that needs bolt, puppet, sudo and root');

const nodes = ['web1', 'web2', 'web3'];
const standIn = join(dirname(command), 'futurestore-ssh');
const largeBytes = 12 * 1024 * 1024;
const gates = new Gates();

let cluster: ProcessCluster;
let agents: PuppetAgents;
let client: Client;
/** Other users can enter it, unlike the cluster's directory. */
let site: string;
let env: Record<string, string>;

const inSite = (...parts: readonly string[]): string => join(site, ...parts);
const profile = (): string => cluster.path('bolt.yaml');

const emptyNodes = (): void => {
  for (const node of nodes) {
    fs.rmSync(inSite(node), { recursive: true, force: true });
    fs.mkdirSync(inSite(node));
  }
};

/** Its holder may read, and write only what the reference asks for orders. */
const addTokenUser = async (): Promise<void> => {
  const { key, jwk } = await tokenKey();
  fs.writeFileSync(cluster.path('token'), await token({ key, expiresIn: 24 * 3600 }));
  const policy = parseDocument(fs.readFileSync(cluster.path('policy.yaml'), 'utf8'));
  policy.setIn(['realms', 'ci'], tokenRealm([jwk]));
  policy.setIn(
    ['policies', 'operator'],
    [
      { allow: ['get', 'await', 'list', 'subscribe'], on: '**' },
      { allow: ['declare', 'resolve', 'reject', 'delete'], on: ['plans/**', 'nodes/*/orders/**'] },
    ],
  );
  policy.addIn(['bindings'], { realm: 'ci', policies: ['operator'] });
  fs.writeFileSync(cluster.path('policy.yaml'), policy.toString());
};

beforeAll(async () => {
  if (!hasRuby) return;
  cluster = await ProcessCluster.create();
  await addTokenUser();
  for (const id of cluster.ids) cluster.startServer(id);
  await cluster.ready();
  agents = new PuppetAgents(cluster, () => ({ SHELL: '/bin/bash' }));
  client = await cluster.connect();
  await Promise.all(nodes.map((node) => agents.add(node, '', 'orders: { take: [script] }\n')));
  await client.await(nodes.flatMap((node) => [nodeRecordKey(node), certificateKey(node)]));
  for (const node of nodes)
    await eventually(
      `${node} is connected`,
      async () => (await client.get(connectionKey(node))) !== undefined,
    );
  await gates.open(cluster);
  const admin = parse(fs.readFileSync(cluster.path('admin.yaml'), 'utf8')) as object;
  fs.writeFileSync(profile(), stringify({ ...admin, endpoints: gates.endpoints }));

  site = fs.mkdtempSync(join(tmpdir(), 'bolt-'));
  fs.chmodSync(site, 0o755);
  for (const name of ['tmp', 'run', 'cache', 'libexec']) fs.mkdirSync(inSite(name));
  emptyNodes();
  fs.cpSync('test/processes/bolt/project', inSite('project'), { recursive: true });
  fs.writeFileSync(inSite('large'), randomBytes(largeBytes));
  const report = '{"status":"failed","resource_statuses":{"File[x]":{"failed":true}}}';
  fs.writeFileSync(inSite('libexec', 'apply_catalog.rb'), `$stdin.read\nputs '${report}'\n`);
  env = {
    XDG_RUNTIME_DIR: inSite('run'),
    XDG_CACHE_HOME: inSite('cache'),
    BOLT_DISABLE_ANALYTICS: 'true',
  };
});

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
  if (hasRuby) fs.rmSync(site, { recursive: true, force: true });
});

interface Ended {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** `mark`: the input is written only when this has appeared on standard error. */
const call = async (args: readonly string[], stdin?: string, mark?: string): Promise<Ended> => {
  const child = spawn(standIn, args, { env: { ...process.env, ...env } });
  let [stdout, stderr] = ['', ''];
  child.stdin.on('error', () => undefined);
  child.stdout.on('data', (data: Buffer) => (stdout += data.toString()));
  child.stderr.on('data', (data: Buffer) => {
    stderr += data.toString();
    if (mark !== undefined && stderr.includes(mark) && child.stdin.writable) child.stdin.end(stdin);
  });
  if (stdin !== undefined && mark === undefined) child.stdin.end(stdin);
  const [exitCode] = (await once(child, 'close')) as [number];
  return { exitCode, stdout, stderr };
};

const ssh = (login: string, line: string, stdin?: string): Promise<Ended> =>
  call(['--profile', profile(), login, '--', line], stdin);

const replay = async (calls: readonly RecordedCall[]): Promise<void> => {
  const values: Record<string, string> = {
    TMP: inSite('tmp', randomUUID()),
    MARK: randomUUID(),
    LIBEXEC: inSite('libexec'),
    PROJECT: inSite('project'),
    SITE: site,
  };
  for (const one of calls) {
    const { stdout = '', stderr = '', exitCode = 0 } = one;
    const args = argumentsOf(one).map((word) =>
      word.replaceAll(/\$([A-Z]+)/g, (_, name: string) => values[name] ?? ''),
    );
    const isCopy = typeof one.call !== 'string';
    const mark = one.call.includes('$MARK') ? values['MARK'] : undefined;
    const ended = await call(
      [...(isCopy ? ['--copy'] : []), '--profile', profile(), ...args],
      isCopy ? '' : one.stdin,
      mark,
    );
    expect(ended, args.join(' ')).toEqual({
      exitCode,
      stdout: typeof stdout === 'string' ? stdout : expect.stringMatching(stdout),
      // sudo can add warnings of its own.
      stderr: mark === undefined ? stderr : expect.stringContaining(`${mark}\n`),
    });
    values['GROUP'] = ended.stdout.trim() || (values['GROUP'] ?? '');
  }
  expect(fs.readdirSync(inSite('tmp'))).toEqual([]);
};

/** The runs that `work` adds, the oldest first, and without paths. */
const historyOf = async (work: () => Promise<unknown>): Promise<readonly string[]> => {
  const context = {
    client,
    timeoutMs: 60_000,
    source: planTexts({}),
    now: Date.now,
    notify: () => undefined,
  };
  const before = (await listShownRuns(context, 'bolt')).length;
  await work();
  await eventually('all runs have finished', async () =>
    (await listShownRuns(context, 'bolt')).every(({ outcome }) => outcome !== undefined),
  );
  const runs = (await listShownRuns(context, 'bolt')).toReversed().slice(before);
  return runs.map(({ plan, outcome }) => `${plan.replace(/ \/.* on /, ' on ')}: ${outcome}`);
};

/** Kills Bolt's server when half of the large file has gone through it, and starts it again when `work` is done. */
const withKilledServer = async <T>(work: Promise<T>): Promise<T> => {
  const server = await Promise.race([gates.holdAfter(largeBytes / 2), work.then(() => undefined)]);
  if (server === undefined) throw new Error('the work has finished without a transfer');
  await cluster.kill(server);
  try {
    return await work;
  } finally {
    cluster.startServer(server);
    await cluster.ready();
  }
};

const hasLargeFile = (node: string): boolean =>
  fs.readFileSync(inSite(node, 'large')).equals(fs.readFileSync(inSite('large')));

const expectNoSecretStored = async (): Promise<void> => {
  const { futures, next } = await client.list('**', { values: true, limit: 1000 });
  expect(next).toBeUndefined();
  expect(futures.filter(({ value }) => Buffer.from(value ?? []).includes('hunter2'))).toEqual([]);
  expect(spawnSync('grep', ['-rl', 'hunter2', cluster.directory], { encoding: 'utf8' }).stdout).toBe('');
};

describe.skipIf(!hasRuby)("a replay of Bolt's calls", () => {
  test.for(recorded)('$title', async ({ calls, history, needsSudo }, { skip }) => {
    skip(needsSudo === true && !canSudo, 'run-as needs root and sudo');
    expect(await historyOf(() => replay(calls))).toEqual(history);
  });

  test('the downloads have what was uploaded', () => {
    expect(fs.readFileSync(inSite('project/downloads/site/web1/my site/css/main.txt'), 'utf8')).toBe(
      'style\n',
    );
  });

  // Promise: bolt-keeps-secrets
  test('no server and no relay has stored a parameter or a result', expectNoSecretStored);

  test('an upload continues when its server is killed', async () => {
    await withKilledServer(replay(largeUpload));
    expect(hasLargeFile('web1')).toBe(true);
  });

  test('an unknown line finds the files, and leaves them for the next one', async () => {
    await replay([
      { call: 'mkdir -m 700 $TMP' },
      { call: ['$PROJECT/modules/shop/scripts/greet.sh', 'root@web1:$TMP/greet.sh'] },
      { call: 'chmod u+x $TMP/greet.sh' },
      { call: 'test -x $TMP/greet.sh' },
      { call: ['$PROJECT/modules/shop/files/site/index.txt', 'root@web1:$TMP/a'] },
      { call: 'stat -c %a $TMP && "$TMP/greet.sh" $(cat $TMP/a)', stdout: '700\n|index|\n' },
      { call: 'rm -rf $TMP' },
    ]);
  });

  test("another login user owns the files, and runs the line in that user's shell", async ({ skip }) => {
    skip(!canSudo, 'it needs root');
    const directory = join(tmpdir(), randomUUID());
    await ssh('daemon@web2', `mkdir -m 700 ${directory}`);
    // As with SSH, an account without a login shell runs nothing.
    const refused = await ssh('daemon@web2', `ls ${directory}`);
    expect([refused.exitCode, refused.stdout]).toEqual([1, expect.stringMatching(/not available/)]);
    expect(fs.statSync(directory).uid).toBe(1);
    fs.rmSync(directory, { recursive: true });
  });

  test('two lines run on one node at once', async () => {
    const meeting = (mine: string, other: string): Promise<Ended> =>
      ssh('root@web2', `cd ${inSite('web2')}; touch ${mine}; until [ -e ${other} ]; do sleep 0.05; done`);
    expect(await Promise.all([meeting('a', 'b'), meeting('b', 'a')])).toMatchObject([
      { exitCode: 0 },
      { exitCode: 0 },
    ]);
  });

  test('failures of the transport exit with 255, and say why', async () => {
    const failure = (text: string): object => ({ exitCode: 255, stderr: expect.stringContaining(text) });
    expect(await ssh('root@wbe1', 'exit', '')).toMatchObject(failure('there is no node wbe1'));
    const download = ['--copy', '--profile', profile(), `root@web1:${inSite('none')}`, inSite('web1')];
    expect(await call(download, '')).toMatchObject(failure('none'));
    expect(await call(['--profile', inSite('none'), 'root@web1', '--', 'exit'])).toMatchObject(
      failure('does not exist'),
    );
  });

  test('each Bolt process has a private directory, which goes with it, as does its running order', async () => {
    const before = fs.readdirSync(inSite('run'));
    const pidFile = inSite('web3', 'pid');
    const line = `echo $$ > ${pidFile}.new; mv ${pidFile}.new ${pidFile}; exec sleep 600`;
    const script = `for i in 1 2 3; do "$0" --profile "$1" root@web3 -- exit & done; wait; "$0" --profile "$1" root@web3 -- "$2"; :`;
    const history = await historyOf(async () => {
      const bolt = spawn('sh', ['-c', script, standIn, profile(), line], {
        env: { ...process.env, ...env },
        stdio: 'ignore',
      });
      await expect.poll(() => fs.existsSync(pidFile)).toBe(true);
      const added = fs.readdirSync(inSite('run')).filter((name) => !before.includes(name));
      expect(added.map((name) => fs.statSync(inSite('run', name)).mode & 0o777)).toEqual([0o700]);
      bolt.kill('SIGKILL');
      await expect.poll(() => fs.readdirSync(inSite('run'))).toEqual(before);
    });
    expect(history).toEqual(['bolt command echo on web3: cancelled']);
    await expect
      .poll(() => fs.existsSync(`/proc/${fs.readFileSync(pidFile, 'utf8').trim()}/cwd`))
      .toBe(false);
  });

  test('a directory that others can enter is not used', async () => {
    const script =
      'mkdir -m 755 "$XDG_RUNTIME_DIR/futurestore-bolt-$(id -u)-$$"; "$0" root@web1 -- exit; echo $?';
    const variables = { ...process.env, XDG_RUNTIME_DIR: inSite('web3') };
    const { stdout, stderr } = await promisify(execFile)('sh', ['-c', script, standIn], { env: variables });
    expect([stdout, stderr]).toEqual(['255\n', expect.stringContaining('is not a private directory')]);
  });

  test('the inventory plugin returns the nodes, and reports a failure as an error', () => {
    const plugin = (parameters: object): unknown => {
      const input = JSON.stringify({
        command,
        profile: 'admin.yaml',
        _boltdir: cluster.path(),
        ...parameters,
      });
      const options = { input, encoding: 'utf8', env: { ...process.env, ...env } } as const;
      return JSON.parse(spawnSync('ruby', ['puppet/tasks/resolve_reference.rb'], options).stdout);
    };
    const features = isInstalled('puppet') ? ['puppet-agent'] : [];
    expect(plugin({ nodes: 'web2' })).toMatchObject({
      value: [{ name: 'web2', facts: { os: { family: expect.any(String) } }, features }],
    });
    expect(plugin({ list: 'groups', nodes: 'db*' })).toEqual({ value: [] });
    expect(plugin({ nodes: '(' })).toMatchObject({
      _error: { msg: expect.stringContaining('not a valid selector') },
    });
  });
});

test.skipIf(!hasBolt)(
  'a real Bolt runs a plan on three nodes, while a server is killed during a transfer',
  // It starts Ruby and Puppet several hundred times.
  { timeout: 1_800_000 },
  async () => {
    emptyNodes();
    const project = inSite('project');
    const inventory = join(project, 'inventory.yaml');
    fs.rmSync(join(project, 'downloads'), { recursive: true, force: true });
    const sshSettings = { tmpdir: inSite('tmp'), interpreters: { '.rb': ['/usr/bin/env', 'ruby'] } };
    fs.writeFileSync(inventory, stringify({ config: { ssh: sshSettings } }));
    expect(await run(['bolt', 'setup', '--profile', profile()], { cwd: project })).toMatchObject({ code: 0 });
    expect(
      await run(['group', 'set', 'canary', 'web2', '--profile', cluster.path('admin.yaml')]),
    ).toMatchObject({ code: 0 });
    const [recorder, log] = [inSite('recorder'), inSite('calls')];
    fs.writeFileSync(
      recorder,
      `#!/bin/sh\n(IFS='\t'; printf '%s\\n' "$*" >> ${log})\nexec ${standIn} "$@"\n`,
      { mode: 0o755 },
    );
    fs.writeFileSync(
      inventory,
      fs.readFileSync(inventory, 'utf8').replaceAll(/\[\S*futurestore-ssh/g, `[${recorder}`),
    );

    const args = [
      'plan',
      'run',
      'site',
      '-t',
      'all',
      `directory=${site}`,
      `large=${inSite('large')}`,
      '--format',
      'json',
    ];
    let result: unknown;
    const history = await historyOf(async () => {
      const bolt = promisify(execFile)('bolt', args, { cwd: project, env: { ...process.env, ...env } });
      const ended = bolt.catch((error: Error & Ended) =>
        Promise.reject(new Error(error.message + error.stdout)),
      );
      result = JSON.parse((await withKilledServer(ended)).stdout);
    });
    expect(result).toEqual({
      inventory: nodes.map((node) => [node, true, ['puppet-agent']]),
      canary: ['web2'],
      command: [['out\n', 'err\n', 3]],
      login: [['root', "it's hunter2", "it's hunter2"]],
      other: [['nobody', 'hunter2']],
      files: ['index\nstyle\n'],
      refused: ['site/refused'],
      script: ['hello|a b|-c\n'],
      downloads: ['style\n', 'index\n'],
      broken: 'bolt/resource-failure',
      applied: ['changed', 'changed', 'changed'],
      parallel: 'met\n',
    });
    for (const node of nodes) {
      expect(hasLargeFile(node)).toBe(true);
      expect(fs.readFileSync(inSite(node, 'applied'), 'utf8')).toBe('top index\n');
    }
    expect(fs.readdirSync(inSite('tmp'))).toEqual([]);
    await expectNoSecretStored();

    const expectedHistory = [
      ...recorded.flatMap((operation) => operation.history),
      ...['upload', 'apply_prep', 'apply'].map((what) => `bolt ${what} on web1: ok`),
    ];
    expect(history.filter((line) => line.includes(' on web1')).slice(0, expectedHistory.length)).toEqual(
      expectedHistory,
    );

    const expectedCalls = [...recorded.flatMap(({ calls }) => calls), ...largeUpload].map((one) =>
      argumentsOf(one).join('\t'),
    );
    const made = fs
      .readFileSync(log, 'utf8')
      .replaceAll(new RegExp(`^(?:--copy\t)?--profile\t${profile()}\t`, 'gm'), '')
      .replaceAll(new RegExp(`${inSite('tmp')}/[\\da-f-]{36}`, 'g'), '$$TMP')
      .replaceAll(/[\da-f-]{36}(?=\\ 1)/g, '$$MARK')
      .replaceAll(/[^\t\n]*\/libexec/g, '$$LIBEXEC')
      .replaceAll(/(?<=chown -R \w+:)\d+/g, '$$GROUP')
      .replaceAll(project, '$$PROJECT')
      .replaceAll(site, '$$SITE')
      .split('\n')
      .filter((line) => line.includes('root@web1'));
    expect(made.slice(0, expectedCalls.length)).toEqual(expectedCalls);
  },
);

// Last, because its node would be one of the real Bolt's targets.
test.skipIf(!hasRuby)(
  'with a token and a key, the packaged stand-in reaches a node that requires signatures',
  async () => {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    fs.writeFileSync(cluster.path('ops.pub'), publicKey.export({ type: 'spki', format: 'pem' }));
    fs.writeFileSync(cluster.path('ops.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
    await agents.add('db1', '', 'orders: { take: [script], signed: [script], keys: { ops: ../ops.pub } }\n');
    await client.await([nodeRecordKey('db1'), certificateKey('db1')]);
    fs.writeFileSync(
      cluster.path('ci.yaml'),
      stringify({ endpoints: gates.endpoints, ca: 'ca/servers.pem' }),
    );
    // As in the deb and rpm packages: a copy, beside a script that starts the command.
    fs.mkdirSync(inSite('bin'));
    fs.copyFileSync(standIn, inSite('bin', 'futurestore-ssh'));
    fs.writeFileSync(inSite('bin', 'futurestore'), `#!/bin/sh\nexec ${process.execPath} ${command} "$@"\n`, {
      mode: 0o755,
    });

    const script = `exec 2>&1
    futurestore-ssh $LOGIN root@db1 -- 'echo unsigned'; echo $?
    futurestore-ssh $LOGIN --key ops.key root@db1 -- "mkdir -m 700 $STAGED"
    futurestore-ssh --copy $LOGIN --key ops.key "$SOURCE" "root@db1:$STAGED/index.txt"
    echo input | futurestore-ssh $LOGIN --key ops.key root@db1 -- "cat $STAGED/index.txt -"; echo $?
    futurestore-ssh --copy $LOGIN --key ops.key "root@db1:$STAGED/index.txt" "$PWD/saved"; cat saved/index.txt`;
    const variables = {
      PATH: `${inSite('bin')}:${process.env['PATH']}`,
      LOGIN: '--profile ci.yaml --token-file token',
      SOURCE: inSite('project/modules/shop/files/site/index.txt'),
      STAGED: inSite('tmp', randomUUID()),
    };
    const options = { cwd: cluster.path(), env: { ...process.env, ...env, ...variables } };
    const { stdout } = await promisify(execFile)('sh', ['-c', script], options);
    expect(stdout).toMatch(
      /^futurestore: db1 accepts a script only with .*signature.*\n255\nindex\ninput\n0\nindex\n$/,
    );
  },
);
