/** export, import, delete --pattern and sizes against real servers. Most calls run in this process, where a test can act between two requests. */
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { CommandClient } from '../../src/cli/index.ts';
import { textOf, type Client, type Future } from '../../src/client/index.ts';
import { FuturestoreError, sealedContentType } from '../../src/protocol/index.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { runCommand, type Outcome, type RunOptions } from '../cli/support/command.ts';
import { blocksOf, examplesOf } from '../support/documented-output.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
let admin: Client;
let team: Client;

const at = (name: string): string => join(cluster.directory, name);

const teamRules: PolicyDocument['policies'][string] = [
  { allow: ['*'], on: 'team/own/**' },
  { allow: ['get', 'list'], on: ['team/**', 'team/read/**'] },
  { deny: ['get'], on: 'team/hidden/**' },
];

beforeAll(async () => {
  const settings = { log: { audit_writes: true }, limits: { store_size: '16MiB' }, gateway: { workers: 1 } };
  cluster = await ProcessCluster.create({ settings });
  const policy = parse(readFileSync(cluster.path('policy.yaml'), 'utf8')) as PolicyDocument;
  const binding = { realm: 'agents', principal: 'team', policies: ['team'] };
  const policies = { ...policy.policies, team: teamRules };
  writeFileSync(
    cluster.path('policy.yaml'),
    stringify({ ...policy, policies, bindings: [...policy.bindings, binding] }),
  );
  for (const id of cluster.ids) cluster.startServer(id);
  const issued = await run(['cert', 'team', '--dir', cluster.path(), '--json']);
  await cluster.ready();
  admin = await cluster.connect();
  team = await cluster.connect({ profile: (JSON.parse(issued.stdout) as { profile: string }).profile });
  await Promise.all([admin.clock(), team.clock()]);
});
afterAll(() => cluster.close());

interface Call extends RunOptions {
  readonly as?: Client;
  /** Runs before each write of the command, counted from 1. */
  readonly beforeWrite?: (number: number) => unknown;
}

const call = (line: string, { as = admin, beforeWrite, client, ...options }: Call = {}): Promise<Outcome> => {
  let writes = 0;
  const real: Partial<CommandClient> = {
    state: as.state,
    get: (key, request) => as.get(key, request),
    list: (pattern, request) => as.list(pattern, request),
    clock: (request) => as.clock(request),
    rights: (request) => as.rights(request),
    batch: async (operations, request) => {
      await beforeWrite?.((writes += 1));
      return as.batch(operations, request);
    },
  };
  return runCommand(line.split(' '), {
    client: { ...real, ...client },
    workingDirectory: cluster.directory,
    ...options,
  });
};

const importing = (entries: readonly object[] | string, flags = '', options: Call = {}): Promise<Outcome> => {
  const text = typeof entries === 'string' ? entries : entries.map((one) => JSON.stringify(one)).join('\n');
  return call(`import - --json ${flags}`.trim(), { input: [Buffer.from(text)], ...options });
};

const summaryOf = ({ code, stdout, stderr }: Outcome): object =>
  stdout === '' ? { code, stderr } : { code, ...(JSON.parse(stdout) as { counts: object }).counts };

const numbered = (prefix: string, count: number, value = 'v'): { key: string; value: string }[] =>
  Array.from({ length: count }, (_, number) => ({
    key: `${prefix}/${String(number).padStart(4, '0')}`,
    value,
  }));

const stored = async (pattern: string): Promise<Future[]> => {
  const futures: Future[] = [];
  for await (const future of admin.listAll(pattern, { limit: 1000, values: true })) futures.push(future);
  return futures;
};

const keysOf = async (pattern: string): Promise<string[]> => (await stored(pattern)).map(({ key }) => key);
const valueOf = async (key: string): Promise<string | undefined> => {
  const future = await admin.get(key);
  return future && textOf(future);
};

/** Runs a line in a shell, in which `futurestore` is the built command. */
const shell = async (line: string): Promise<string> => {
  const script = `set -o pipefail; futurestore() { "$NODE" "$COMMAND" "$@"; }; { ${line}\n} 2>&1`;
  const env = {
    ...process.env,
    NODE: process.execPath,
    COMMAND: command,
    FUTURESTORE_PROFILE: cluster.path('admin.yaml'),
  };
  return (await promisify(execFile)('bash', ['-c', script], { cwd: cluster.directory, env })).stdout;
};

test("the guide works as printed: a deleted prefix comes back from last night's snapshot", async () => {
  const guide = readFileSync('docs/guides/many-keys.md', 'utf8');
  await admin.resolve('shop/db/password', 'hunter2', { sensitive: true });
  await admin.resolve('shop/db/url', 'postgres://db1/shop');
  await admin.resolve('shop/logo', Buffer.from('iVBORw==', 'base64'), { contentType: 'image/png' });
  await admin.resolve('shop/gone', 'before the snapshot');
  await admin.delete('shop/gone');
  await admin.resolve('shopping', 'old');
  const { publicKey } = JSON.parse((await call('snapshot new-key backup.key --json')).stdout) as {
    publicKey: string;
  };
  await shell(`futurestore snapshot save --to-key ${publicKey} backup.age`);
  await admin.resolve('shopping', 'new', { supersede: true });

  const examples = blocksOf(guide, 'console').flatMap(examplesOf);
  expect(examples).toHaveLength(4);
  for (const { line, output } of examples) expect(await shell(line), line).toBe(output);
  expect(readFileSync(at('shop.json'), 'utf8')).toBe(blocksOf(guide, 'json')[0]);
  expect(statSync(at('shop.json')).mode & 0o777).toBe(0o600);
  expect(await admin.get('shop/db/password')).toMatchObject({
    sensitive: true,
    value: new TextEncoder().encode('hunter2'),
  });
  expect(await valueOf('shopping')).toBe('new');

  const [copy = ''] = blocksOf(guide, 'sh');
  expect(await shell(copy)).toContain(
    'skipped, sensitive (export with --include-sensitive): staging/db/password',
  );
  expect(await keysOf('staging/**')).toEqual(['staging/db/url']);

  const logs = (): string => cluster.ids.map((id) => cluster.log(id)).join('');
  const deletion =
    '"principal":"agents:admin","verb":"delete","keys":["shop/db/password","shop/db/url","shop/logo"]';
  await eventually('the deletion is in the audit log', async () => logs().includes(deletion));
  expect(logs()).not.toMatch(/hunter2|postgres:/);
});

describe('export', () => {
  test('bytes, types, sensitivity, rejections and expiry survive, and the rest is reported', async () => {
    const hourMs = 3_600_000;
    await admin.batch((batch) =>
      batch
        .resolve('trip/bytes', Buffer.from([0, 255, 10]), { contentType: 'x/y', ttlMs: hourMs })
        .resolve('trip/empty', '')
        .resolve('trip/large', Buffer.alloc(2 ** 20, 0xfe))
        .resolve('trip/secret', 'hunter2', { sensitive: true })
        .resolve('trip/text', '\ufeff\u001b[2J\u009b\r\n')
        .reject('trip/failed', { code: 'BROKEN', message: 'why', ttlMs: hourMs })
        .resolve('trip/sealed', '{}', { sensitive: true, contentType: sealedContentType })
        .resolve('trip/old', 'v', { ttlMs: 1 })
        .declare('trip/pending'),
    );
    await eventually('a value expires', async () => (await admin.get('trip/old'))?.state === 'expired');
    const kept = ['bytes', 'empty', 'large', 'secret', 'text', 'failed'].map((name) => `trip/${name}`);
    const before = await Promise.all(kept.map((key) => admin.get(key)));

    const withoutSecrets = await call('export trip/** --skip-sensitive');
    expect(withoutSecrets.stdout).toContain('{"key":"trip/secret","omitted":"sensitive"}');
    expect(withoutSecrets.calls.map(([method]) => method)).not.toContain('get');
    expect(withoutSecrets.stdout).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u);
    const { stdout } = await call('export trip/** --include-sensitive');
    await shell('futurestore snapshot save trip.snapshot');
    expect(
      (await call('export trip/** --snapshot trip.snapshot --include-sensitive')).stdout === stdout,
    ).toBe(true);
    expect(
      (await call('export trip/** --snapshot trip.snapshot --skip-sensitive')).stdout ===
        withoutSecrets.stdout,
    ).toBe(true);

    expect(summaryOf(await call('delete --pattern trip/** --yes --json'))).toEqual({ code: 0, delete: 9 });
    const startMs = await admin.clock();
    // The command's own clock is a year behind.
    expect(summaryOf(await importing(stdout))).toEqual({
      code: 0,
      create: 6,
      sealed: 1,
      expired: 1,
      pending: 1,
    });
    const tookMs = (await admin.clock()) - startMs;
    for (const { key, state, value, contentType, sensitive, rejection, expiresAtMs } of before as Future[]) {
      const now = (await admin.get(key)) as Future;
      expect([now.state, now.contentType, now.sensitive, now.rejection]).toEqual([
        state,
        contentType,
        sensitive,
        rejection,
      ]);
      expect(Buffer.from(now.value ?? []).equals(value ?? Buffer.alloc(0)), key).toBe(true);
      const lateMs = (now.expiresAtMs ?? 0) - (expiresAtMs ?? 0);
      expect(lateMs >= 0 && lateMs <= tookMs, `${key} is ${lateMs} ms late`).toBe(true);
    }
    expect(summaryOf(await importing(stdout))).toMatchObject({ code: 0, unchanged: 6 });
    await call('delete --pattern trip/** --yes');
  });

  test.each(['', ' --snapshot trip.snapshot'])(
    'fails unless it is told what to do with sensitive values:%s',
    async (source) => {
      await admin.resolve('trip/secret', 'hunter2', { sensitive: true });
      const { code, stdout, stderr } = await call(`export trip/secret${source}`);
      expect([code, stderr]).toEqual([
        2,
        expect.stringMatching(/trip\/secret.*--include-sensitive.*--skip-sensitive/),
      ]);
      expect(await importing(stdout)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining('incomplete'),
      });
      writeFileSync(at('kept.json'), 'earlier');
      expect((await call(`export trip/secret${source} --output kept.json`)).code).toBe(2);
      expect(readFileSync(at('kept.json'), 'utf8')).toBe('earlier');
      expect((await call(`export trip/secret${source} --include-sensitive --skip-sensitive`)).code).toBe(2);
      await admin.delete('trip/secret');
    },
  );

  test('overlapping patterns give each key once, in order, over several pages', async () => {
    await importing([...numbered('pages/a', 1100), ...numbered('pages/b', 1100)]);
    const { stdout } = await call('export pages/b/* pages/*/0007 pages/a/** pages/*/1050');
    expect((JSON.parse(stdout) as Future[]).map(({ key }) => key)).toEqual(await keysOf('pages/**'));
  });

  test('one that fails cannot be imported, and replaces no file', async () => {
    const client: Call['client'] = {
      list: async (pattern, request) => {
        if (request.after === '') return admin.list(pattern, request);
        throw new FuturestoreError('UNAVAILABLE', 'no server');
      },
    };
    const { code, stdout } = await call('export pages/**', { client });
    expect([code, stdout.includes('pages/a/0999')]).toEqual([6, true]);
    expect(await importing(stdout)).toMatchObject({ code: 2, stderr: expect.stringContaining('incomplete') });
    mkdirSync(at('out'));
    writeFileSync(at('out/file'), 'earlier');
    expect((await call('export pages/** --output out/file', { client })).code).toBe(6);
    const interruption = new AbortController();
    const hanging: Call['client'] = { list: () => new Promise(() => interruption.abort()) };
    const interrupted = await call('export pages/** --output out/file', {
      client: hanging,
      interruption: interruption.signal,
    });
    expect(interrupted).toMatchObject({ code: 1, stderr: expect.stringContaining('interrupted') });
    expect([readdirSync(at('out')), readFileSync(at('out/file'), 'utf8')]).toEqual([['file'], 'earlier']);
  });

  test('a snapshot whose last byte is damaged gives no complete export', async () => {
    const bytes = readFileSync(at('trip.snapshot'));
    bytes.writeUInt8(bytes.readUInt8(bytes.length - 1) ^ 1, bytes.length - 1);
    writeFileSync(at('damaged.snapshot'), bytes);
    const { code, stdout } = await call('export shop/** --snapshot damaged.snapshot');
    expect([code, stdout.includes('\n]')]).toEqual([9, false]);
  });

  test('a reader that leaves early ends it quietly', async () => {
    const line = `futurestore export 'pages/**' | head -1; echo "\${PIPESTATUS[0]}"`;
    expect(await shell(line)).toBe('[\n1\n');
  });
});

describe('import', () => {
  test('writes nothing if the last line from a pipe is bad, in a dry run, or if the user declines', async () => {
    const entries = numbered('none', 600);
    const bad = await importing([...entries, { key: 'none/bad', value: 5 }]);
    expect(bad).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('standard input, line 601: value must'),
    });
    expect(summaryOf(await importing(entries, '--dry-run'))).toEqual({ code: 0, create: 600 });
    writeFileSync(at('none.json'), JSON.stringify(entries));
    const declined = await call('import none.json', { typed: 'n\n' });
    expect(declined).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('600 keys to create: none/0000'),
    });
    expect(await keysOf('none/**')).toEqual([]);
  });

  test('says how to read a snapshot', async () => {
    for (const file of ['trip.snapshot', 'backup.age'])
      expect(await call(`import ${file}`)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining('export --snapshot'),
      });
  });

  test('overwrites only when asked, and never weakens a protection', async () => {
    await admin.batch((batch) =>
      batch
        .resolve('over/other', 'mine')
        .resolve('over/ttl', 'file', { ttlMs: 3_600_000 })
        .resolve('over/same', 'file')
        .resolve('over/secret', 'mine', { sensitive: true })
        .declare('over/pending'),
    );
    const entries = ['other', 'ttl', 'same', 'secret', 'pending', 'new'].map((name) => ({
      key: `over/${name}`,
      value: 'file',
    }));
    const preview = await call('import - --dry-run --overwrite', {
      input: [Buffer.from(JSON.stringify(entries))],
    });
    expect(preview.stdout).toBe(
      'overwrite\tover/other\noverwrite\tover/ttl\nprotected\tover/secret\noverwrite\tover/pending\ncreate\tover/new\n',
    );
    expect(summaryOf(await importing(entries))).toEqual({
      code: 7,
      create: 1,
      differs: 3,
      unchanged: 1,
      protected: 1,
    });
    expect(await valueOf('over/other')).toBe('mine');
    expect(summaryOf(await importing(entries, '--overwrite'))).toEqual({
      code: 7,
      overwrite: 3,
      unchanged: 2,
      protected: 1,
    });
    expect(summaryOf(await importing(entries))).toEqual({ code: 7, unchanged: 5, protected: 1 });
    expect(await valueOf('over/secret')).toBe('mine');
  });

  test('spares keys that are written after the comparison, even with --overwrite', async () => {
    await admin.resolve('race/0001', 'old');
    const beforeWrite = (number: number) =>
      number === 1 &&
      admin.batch((batch) =>
        batch.resolve('race/0001', 'won', { supersede: true }).resolve('race/0003', 'won'),
      );
    const outcome = await importing(numbered('race', 5), '--overwrite', { beforeWrite });
    expect(summaryOf(outcome)).toEqual({ code: 7, create: 3, changed: 2 });
    expect((await stored('race/*')).map(textOf)).toEqual(['v', 'won', 'v', 'won', 'v']);
  });

  test('can be repeated after an interruption, and shows its progress', async () => {
    const interruption = new AbortController();
    const entries = numbered('again', 600);
    const stopped = await importing(entries, '', {
      interruption: interruption.signal,
      beforeWrite: (number) => number === 2 && interruption.abort(),
      stderrIsTTY: true,
      msPerLook: 1000,
    });
    expect(stopped.code).toBe(1);
    expect(stopped.stderr).toMatch(
      /600 keys checked[^]*256 of 600 keys done[^]*at least 256 of 600 keys.*interrupted/,
    );
    expect(summaryOf(await importing(entries))).toEqual({ code: 0, unchanged: 256, create: 344 });
  });

  test('writes no key that starts work, whatever the file says', async () => {
    const keys = [
      'nodes/web1/orders/run1/step',
      'nodes/web1/orders/run1/step/result',
      'nodes/web1/turns/db',
      'nodes/web1/turns/db/granted',
      'nodes/web1/waiting/w',
      'nodes/web1/relay',
      'nodes/web1/relay/certificate',
      'nodes/web1/runs/1',
      'plans/release/runs/run1',
      'plans/release/runs/run1/approvals/gate',
      'plans/release/published',
      'plans/release/requests/agents/admin/1',
      'schedules/nightly',
      'schedules/nightly/state',
      'reruns/settings',
      'futurestore/events/00001',
      'futurestore/console/sessions/1',
    ];
    const data = ['nodes/web1/out/orders/1', 'plans/gold', 'groups/web'];
    const outcome = await importing([...keys, ...data].map((key) => ({ key, value: '{}' })));
    expect(summaryOf(outcome)).toEqual({ code: 0, managed: keys.length, create: data.length });
    expect((await Promise.all(keys.map((key) => admin.get(key)))).filter(Boolean)).toEqual([]);
  });
});

describe('delete --pattern', () => {
  test('deletes only after a confirmation, and leaves managed keys', async () => {
    await admin.batch((batch) => batch.resolve('nodes/db1/out/a', 'v').resolve('nodes/db1/classes', '[]'));
    const line = 'delete --pattern nodes/db1/**';
    expect(await call(line)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/^1 key to delete[^]*--yes/),
    });
    expect((await call(line, { typed: '\n' })).code).toBe(1);
    expect((await call(`${line} --dry-run --yes`)).stdout).toBe(
      'managed\tnodes/db1/classes\ndelete\tnodes/db1/out/a\n',
    );
    for (const misuse of ['delete nodes/db1/out/a --dry-run', `${line} nodes/db1/out/a --yes`, 'delete'])
      expect((await call(misuse)).code).toBe(2);
    expect((await call('delete --pattern nodes/db1 --yes')).stderr).toContain("write 'nodes/db1/**'");
    expect(await keysOf('nodes/db1/**')).toHaveLength(2);
    expect((await call(line, { typed: 'y\n' })).code).toBe(0);
    expect(await keysOf('nodes/db1/**')).toEqual(['nodes/db1/classes']);
  });

  test('never removes a key that changed after it was shown', async () => {
    await importing(numbered('shown', 300));
    const { revision } = JSON.parse((await call('delete --pattern shown/* --dry-run --json')).stdout) as {
      revision: number;
    };
    await admin.resolve('shown/0005', 'after the dry run', { supersede: true });
    await admin.resolve('shown/new', 'after the dry run');
    const beforeWrite = (number: number) =>
      number === 1 &&
      admin.batch((batch) =>
        batch
          .resolve('shown/0000', 'new', { supersede: true })
          .touch('shown/0200', 3_600_000)
          .delete('shown/0299')
          .resolve('shown/0299', 'v'),
      );
    const outcome = await call(`delete --pattern shown/* --yes --json --unchanged-since ${revision}`, {
      beforeWrite,
    });
    expect(summaryOf(outcome)).toEqual({ code: 7, delete: 296, changed: 5 });
    expect(await keysOf('shown/*')).toEqual([
      'shown/0000',
      'shown/0005',
      'shown/0200',
      'shown/0299',
      'shown/new',
    ]);
  });
});

describe('a failed or mistaken command destroys nothing', () => {
  test('an export that is denied a value keeps the last good file, and cannot be imported', async () => {
    await admin.resolve('team/hidden/late', 'v');
    writeFileSync(at('nightly.json'), 'good');
    expect(await call('export team/** --output nightly.json', { as: team })).toMatchObject({
      code: 5,
      stderr: expect.stringMatching(/nightly.json was not written.*team\/hidden\/late/),
    });
    expect(readFileSync(at('nightly.json'), 'utf8')).toBe('good');
    expect((await importing((await call('export team/**', { as: team })).stdout)).code).toBe(2);
    await admin.delete('team/hidden/late');
  });

  test('an old rejection replaces no secret, and the preview of a deletion names what is lost for good', async () => {
    await admin.resolve('loss/sealed', 'v', { contentType: sealedContentType, sensitive: true });
    await admin.resolve('loss/sensitive', 'v', { sensitive: true });
    await admin.resolve('loss/plain', 'v');
    const rejection = { code: 'NOT_READY', message: 'down' };
    const entries = (await keysOf('loss/*')).map((key) => ({ key, rejection }));
    expect(summaryOf(await importing(entries, '--overwrite'))).toEqual({
      code: 7,
      protected: 2,
      overwrite: 1,
    });

    await admin.declare('loss/pending');
    for (const preview of ['delete --pattern loss/*', 'delete --pattern loss/* --dry-run'])
      expect((await call(preview)).stderr.match(/(?<=No export can bring back ).*/g)).toEqual([
        'what is sealed: loss/sealed',
        'what is pending: loss/pending',
      ]);
    const { stdout } = await call('delete --pattern loss/* --dry-run --json');
    expect(stdout).toContain('{"key":"loss/sealed","outcome":"delete","unrecoverable":"sealed"}');
  });
});

test('all commands obey scopes, and a refusal changes nothing', async () => {
  await importing([
    ...numbered('team/own', 2),
    ...numbered('team/read', 1),
    ...numbered('team/hidden', 1, 'unseen'),
  ]);
  const as = team;
  expect(await call('export **', { as })).toMatchObject({ code: 5, stdout: '' });
  expect((await call('sizes', { as })).code).toBe(5);
  const partial = await call('export team/**', { as });
  expect([partial.code, (JSON.parse(`${partial.stdout}]`) as object[])[0]]).toEqual([
    5,
    { key: 'team/hidden/0000', omitted: 'denied' },
  ]);
  expect((await call('delete --pattern team/own/* --pattern team/read/* --dry-run', { as })).code).toBe(5);
  const refused = await importing([...numbered('team/own/new', 300), ...numbered('team/read/new', 1)], '', {
    as,
  });
  expect(refused).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('line 301: agents:team may not resolve'),
  });
  expect(await keysOf('team/**')).toHaveLength(4);
  expect(summaryOf(await call('delete --pattern team/own/* --yes --json', { as }))).toEqual({
    code: 0,
    delete: 2,
  });
});

test('on a full store, an import stops, and all that adds nothing works', async () => {
  const entries = numbered('full/big', 80, 'x'.repeat(200_000));
  const stopped = await importing(entries);
  expect(stopped).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/at least \d+ of 80 keys.*size limit/),
  });
  const count = (await keysOf('full/**')).length;
  expect(stopped.stderr).toContain(`at least ${count} of`);
  expect(summaryOf(await importing(entries.slice(0, count)))).toEqual({ code: 0, unchanged: count });
  const replaced = await importing(numbered('full/big', 3, 'y'.repeat(200_000)), '--overwrite');
  expect(summaryOf(replaced)).toEqual({ code: 0, overwrite: 3 });

  const sizes = await call('sizes --limit 2');
  expect(sizes.stdout).toMatch(
    new RegExp(
      `PREFIX\\n[\\d.]+ MiB +${count} +full/\\*\\*\\n.* 2200 +pages/\\*\\*\\n\\n.*KEY\\n195.7 KiB +full/big/0000\\n.*0001\\n$`,
    ),
  );
  expect(sizes.stderr).toContain('--include-sensitive');
  expect(sizes.calls.map(([method]) => method)).not.toContain('get');
  const { total } = JSON.parse((await call('sizes --include-sensitive --json')).stdout) as {
    total: { bytes: number };
  };
  expect(stopped.stderr).toContain(`has reached ${(total.bytes / 2 ** 20).toFixed(1)} MiB`);

  expect(summaryOf(await call('delete --pattern full/** --yes --json'))).toEqual({ code: 0, delete: count });
  expect(summaryOf(await importing(entries.slice(0, 3)))).toEqual({ code: 0, create: 3 });
});

test('an import outlasts the leader, and counts each key once', async () => {
  const leader = await cluster.someLeader();
  const beforeWrite = (number: number) => number === 2 && void setImmediate(() => void cluster.kill(leader));
  expect(summaryOf(await importing(numbered('failover', 1500), '--timeout 3m', { beforeWrite }))).toEqual({
    code: 0,
    create: 1500,
  });
  expect(await keysOf('failover/*')).toHaveLength(1500);
});
