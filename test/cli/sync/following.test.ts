/** When `futurestore sync` writes and runs its command. The tests are concurrent, because they mostly wait for real timers. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { ServerResponse } from 'node:http';
import { describe, test } from 'vitest';
import type { TestContext } from 'vitest';
import { futureAsJson } from '../../../src/cli/command/output.ts';
import { readProcessStat } from '../../../src/orchestration/processes/index.ts';
import { certificateKey } from '../../../src/protocol/keys/index.ts';
import { future } from '../support/command.ts';
import { recording, Rig, toDirectory, ways } from './rig.ts';

describe.concurrent.each(ways)('with a %s', (way) => {
  test('follows new, sensitive, deleted and expired values', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished }, way);
    await rig.set({ a: '1', b: '1' });
    const sync = rig.sync(...toDirectory, ...recording());
    await expect.poll(() => rig.runs()).toEqual(['1']);
    await rig.writer.batch((batch) =>
      batch.delete('shared/b').resolve('shared/key', 's3cret', { sensitive: true, ttlMs: 600_000 }),
    );
    await expect.poll(() => rig.files()).toEqual({ a: '1', key: 's3cret' });
    await rig.writer.touch('shared/key', 1);
    await expect.poll(() => rig.files()).toEqual({ a: '1' });
    await expect.poll(() => rig.runs()).toHaveLength(3);
    expect(await sync.stop()).toBe(0);
    expect(sync.stderr).not.toContain('s3cret');
  });

  // Promise: synced-files
  test('keeps the files through an outage, and follows a restore', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished }, way);
    await rig.set({ a: 'old' });
    const restore = await rig.site.backUp('snapshot');
    await rig.set({ a: 'new' });
    rig.sync(...toDirectory, ...recording());
    await expect.poll(() => rig.runs()).toEqual(['new']);
    await rig.site.away();
    const other = await rig.once('shared/*', '--file', 'other.json', '--timeout', '1s');
    expect([4, 6]).toContain(other.code);
    expect(existsSync(rig.path('other.json'))).toBe(false);
    expect(rig.files()).toEqual({ a: 'new' });
    await restore();
    await expect.poll(() => rig.files()).toEqual({ a: 'old' });
  });

  test('writes the exact bytes', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished }, way);
    const values = { text: '\ufeffé\r\n\u2028\0', binary: Uint8Array.of(0xff, 0), empty: '' };
    await rig.set(values);
    await rig.once(...toDirectory);
    for (const [name, value] of Object.entries(values))
      expect(readFileSync(rig.path('live', name))).toEqual(Buffer.from(value));
  });

  test('opens sealed values, and writes no part of a state that it cannot read', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished }, way);
    await rig.writer.resolve(certificateKey('web1'), rig.site.agent.cert);
    await rig.writer.resolve(certificateKey('db1'), (await rig.site.certificateOf('db1')).cert);
    await rig.writer.resolve('shared/key', 'mine', { sealedFor: ['web1'] });
    const sync = rig.sync(...toDirectory);
    await expect.poll(() => rig.files()).toEqual({ key: 'mine' });
    await rig.writer.resolve('shared/key', 'theirs', { sealedFor: ['db1'], supersede: true });
    await rig.set({ cert: '2' });
    await sync.said('nothing is written until shared/key is readable');
    expect(await rig.once('shared/*', '--file', 'other.json')).toMatchObject({ code: 5 });
    expect(rig.files()).toEqual({ key: 'mine' });
    await rig.writer.resolve('shared/key', 'again', { sealedFor: ['web1'], supersede: true });
    await expect.poll(() => rig.files()).toEqual({ cert: '2', key: 'again' });
  });

  test('keeps the files when the policies withhold a value or deny a key', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished }, way);
    await rig.writer.resolve('shared/key', 's3cret', { sensitive: true });
    const sync = rig.sync(...toDirectory);
    await sync.said('wrote 1 key');
    await rig.site.away();
    const allowed = { allow: ['subscribe'], on: 'shared/**' } as const;
    await rig.site.back({
      ...rig.site.policies,
      policies: { agent: [allowed, { deny: ['subscribe'], on: 'shared/key' }] },
    });
    expect(await sync.exited).toBe(5);
    await rig.site.away();
    await rig.site.back({ ...rig.site.policies, policies: { agent: [{ ...allowed, sensitive: false }] } });
    expect(await rig.once(...toDirectory)).toEqual({
      code: 5,
      stderr: expect.stringContaining('withhold') as unknown,
    });
    expect(rig.files()).toEqual({ key: 's3cret' });
  });
});

describe.concurrent('the command', () => {
  test('sees unchanging files, and runs once for all changes in the meantime', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished });
    await rig.set({ a: '1' });
    rig.sync(
      ...toDirectory,
      ...recording('until [ -e go ]; do sleep 0.1; done; echo "$(cat live/a)" >>runs'),
    );
    await expect.poll(() => rig.runs()).toEqual(['1']);
    for (const a of ['2', '3', '4']) await rig.set({ a });
    await rig.once('shared/*', '--file', 'other.json');
    writeFileSync(rig.path('go'), '');
    await expect.poll(() => rig.runs()).toEqual(['1', '1', '4', '4']);
  });

  test('is retried with growing pauses until it succeeds', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished });
    await rig.set({ a: '1' });
    const startMs = performance.now();
    const sync = rig.sync(...toDirectory, ...recording('[ $(wc -l <runs) = 3 ]'));
    await expect.poll(() => rig.runs()).toHaveLength(3);
    expect(performance.now() - startMs).toBeGreaterThan(3000);
    expect(sync.stderr.match(/exited with code 1: retrying in \d s/g)).toHaveLength(2);
  });

  // Promise: synced-files
  test('runs after a restart only if the files change or it has not succeeded', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished });
    await rig.set({ a: '1' });
    expect(await rig.once(...toDirectory, ...recording('exit 42'))).toMatchObject({ code: 42 });
    expect(await rig.once(...toDirectory, '--', './missing')).toMatchObject({ code: 127 });
    expect(await rig.once(...toDirectory, ...recording())).toEqual({ code: 0, stderr: '' });
    await rig.writer.delete('shared/a');
    await rig.set({ a: '1' });
    expect(await rig.once(...toDirectory, ...recording())).toEqual({ code: 0, stderr: '' });
    expect(rig.runs()).toEqual(['1', '1']);
  });

  test('gets its words unchanged', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished });
    const words = ['$(id) *', '--', '--file', '--help'];
    await rig.once(...toDirectory, '--', 'sh', '-c', 'printf "%s\\n" "$@" >runs', 'sh', ...words);
    expect(rig.runs()).toEqual(words);
  });

  test('is stopped with its children, and then stays due, even without servers', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished });
    await rig.set({ a: '1' });
    const hanging = ['--', 'sh', '-c', 'trap "exit 0" TERM; sleep 600 & echo $! >pid; wait'];
    const sync = rig.sync(...toDirectory, ...hanging);
    const pid = (): number => Number(readFileSync(rig.path('pid'), 'utf8'));
    await expect.poll(pid).toBeGreaterThan(0);
    expect(await sync.stop()).toBe(0);
    await expect.poll(() => readProcessStat(pid())).toBeUndefined();
    expect(await rig.once(...toDirectory, '--command-timeout', '50ms', ...hanging)).toMatchObject({
      code: 4,
    });
    await rig.site.away();
    rig.sync(...toDirectory, ...recording());
    await expect.poll(() => rig.runs()).toEqual(['1']);
  });
});

describe.concurrent('a relay', () => {
  /** Replaces the relay by a server that answers each request for a mirror with `respond`. */
  const fakeRelay = async (
    context: Pick<TestContext, 'onTestFinished'>,
    respond: (response: ServerResponse) => void,
  ): Promise<Rig> => {
    const rig = await Rig.start(context, 'relay');
    await rig.site.stopRelay();
    const server = createServer(({ url }, response) => {
      if (url === '/v1/status') response.end('{"connected":true}');
      else respond(response);
    });
    await new Promise<void>((resolve) => server.listen(rig.path('read-only.sock'), resolve));
    context.onTestFinished(() => void server.close());
    return rig;
  };

  test('that is down is reported, and followed again when it is back', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished }, 'relay');
    await rig.set({ a: '1', b: '1' });
    const sync = rig.sync(...toDirectory);
    await sync.said('wrote 2 keys');
    await rig.site.stopRelay();
    await rig.writer.delete('shared/b');
    await sync.said('may be outdated: the relay at');
    expect(rig.files()).toEqual({ a: '1', b: '1' });
    await rig.startRelay();
    await sync.said('the connection is back');
    await expect.poll(() => rig.files()).toEqual({ a: '1' });
  });

  // Promise: synced-files
  test('that dies in the middle of a batch leaves no half of it', async ({ expect, onTestFinished }) => {
    const line = (name: string, value: string): string =>
      `${JSON.stringify({ kind: 'future', ...futureAsJson(future(`shared/${name}`, { value: Buffer.from(value) }), true) })}\n`;
    const responses: ServerResponse[] = [];
    const rig = await fakeRelay({ onTestFinished }, (response) => responses.push(response));
    const sync = rig.sync(...toDirectory);
    await expect.poll(() => responses.length).toBe(1);
    responses[0]?.write(`${line('cert', '1')}${line('key', '1')}{"kind":"caught_up","position":"c:1:7"}\n`);
    await sync.said('wrote 2 keys');
    responses[0]?.write(line('cert', '2') + line('key', '2').slice(0, 30), () => responses[0]?.destroy());
    await expect.poll(() => responses.length).toBe(2);
    responses[1]?.write(line('cert', '2'), () => responses[1]?.destroy());
    await expect.poll(() => responses.length).toBe(3);
    expect(await sync.stop()).toBe(0);
    expect(rig.files()).toEqual({ cert: '1', key: '1' });
  });

  test('that is too old is refused', async ({ expect, onTestFinished }) => {
    const error = { code: 'NOT_FOUND', message: 'unknown route /v1/mirror: see /v1/openapi.yaml' };
    const rig = await fakeRelay({ onTestFinished }, (response) =>
      response.writeHead(404).end(JSON.stringify({ error })),
    );
    const sync = rig.sync(...toDirectory);
    expect(await sync.exited).toBe(1);
    expect(sync.stderr).toContain('is too old for this command: upgrade it');
    expect(rig.files()).toBeUndefined();
  });
});
