/** `futurestore sync` takes no healthy service down. The tests are concurrent, because they mostly wait for real timers. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { describe, test } from 'vitest';
import { recording, Rig, toDirectory, toFile } from './rig.ts';

describe.concurrent('sync', () => {
  // Promise: synced-files
  test.for([toDirectory, toFile])(
    'keeps the good files if the check fails: %s %s',
    async (to, { expect, onTestFinished }) => {
      const rig = await Rig.start({ onTestFinished });
      const args = [
        ...to,
        '--check',
        'grep -rq good "$FUTURESTORE_PREPARED" || exit 9',
        '--',
        'sh',
        '-c',
        'echo >>runs',
      ];
      const names = (): string[] => readdirSync(rig.path(), { recursive: true, encoding: 'utf8' }).toSorted();
      await rig.set({ a: 'good' });
      expect(await rig.once(...args)).toMatchObject({ code: 0 });
      const before = names();
      await rig.set({ a: 'typo' });
      expect(await rig.once(...args)).toMatchObject({ code: 9 });
      expect(readFileSync(rig.path(to === toFile ? 'live.json' : 'live/a'), 'utf8')).toContain('good');
      expect(names()).toEqual(before);
      expect(rig.runs()).toHaveLength(1);
    },
  );

  test('repeats a failed check, whose cause may be outside the values', async ({
    expect,
    onTestFinished,
  }) => {
    const rig = await Rig.start({ onTestFinished });
    await rig.set({ a: '1' });
    mkdirSync(rig.path('live'));
    await rig.sync(...toDirectory, '--check', 'test -e installed', ...recording()).said('retrying in 1 s');
    expect(rig.files()).toEqual({});
    writeFileSync(rig.path('installed'), '');
    await expect.poll(() => rig.runs()).toEqual(['1']);
  });

  test.for([toDirectory, toFile])(
    'does not empty a path if the wildcard is forgotten: %s %s',
    async ([, ...to], { expect, onTestFinished }) => {
      const rig = await Rig.start({ onTestFinished });
      const advice = expect.stringContaining("use 'shared/app/**'") as unknown;
      await rig.set({ 'app/a': '1' });
      expect(await rig.once('shared/app', ...to)).toEqual({ code: 0, stderr: advice });
      await rig.once('shared/app/*', ...to);
      expect(await rig.once('shared/app', ...to)).toEqual({ code: 2, stderr: advice });
      expect(await rig.once('shared/app/*', ...to)).toEqual({ code: 0, stderr: '' });
      await rig.writer.delete('shared/app/a');
      expect((await rig.once('shared/app/a', ...to)).stderr).toContain('wrote 0 keys');
    },
  );

  // Promise: synced-files
  test.for(
    [toDirectory, toFile].flatMap(([, ...to]) => [true, false].map((isRecorded) => ({ to, isRecorded }))),
  )(
    'removes nothing because of a mistyped pattern: %o',
    async ({ to, isRecorded }, { expect, onTestFinished }) => {
      const rig = await Rig.start({ onTestFinished });
      const sync = (...patterns: string[]) => rig.once(...patterns, ...to, '--', 'sh', '-c', 'echo >>runs');
      const names = (): string[] =>
        Object.keys(
          to[0] === '--file' ? JSON.parse(readFileSync(rig.path('live.json'), 'utf8')) : (rig.files() ?? {}),
        ).sort();
      const both = ['shared/tls/*', 'shared/app/*'];
      await rig.set({ 'tls/key': '1', 'app/url': '2' });
      await sync(...both);
      // As an earlier release has left it.
      if (!isRecorded) rmSync(rig.path(`.${to[1]}.futurestore-sync/patterns`));
      for (const patterns of [['shared/tsl/*'], ['shared/tsl/*', 'shared/app/*'], ['shared/tsl/key']])
        expect(await sync(...patterns)).toEqual({
          code: 2,
          stderr: expect.stringContaining(`no value matches ${patterns[0]}`),
        });
      expect(await rig.sync('shared/tsl/*', ...to).exited).toBe(2);
      expect([names(), rig.runs().length]).toEqual([['app/url', 'tls/key'], 1]);

      // A further pattern without values removes nothing, and one that is dropped takes its files along.
      expect(await sync(...both, 'shared/later/*')).toEqual({ code: 0, stderr: '' });
      await sync('shared/tls/*', 'shared/later/*');
      expect(names()).toEqual(['tls/key']);
      await rig.writer.delete('shared/tls/key');
      expect(await sync('shared/tls/*', 'shared/later/*')).toMatchObject({ code: 0 });
      expect(names()).toEqual([]);
    },
  );

  test('names a directory that keeps the group out', async ({ expect, onTestFinished }) => {
    const rig = await Rig.start({ onTestFinished });
    const { stderr } = await rig.once(...toFile, '--group', `${process.getgid?.()}`);
    expect(stderr).toContain(`the mode of ${rig.path()} does not let the group`);
  });

  // Promise: synced-files
  test.for([
    { way: 'profile', restarts: false },
    { way: 'profile', restarts: true },
    { way: 'relay', restarts: false },
  ] as const)(
    'waits for a renewal after an outage: %o',
    async ({ way, restarts }, { expect, onTestFinished }) => {
      const rig = await Rig.start({ onTestFinished }, way);
      await rig.writer.resolve('shared/a', 'up', { ttlMs: 50_000 });
      let sync = rig.sync(...toDirectory, ...recording());
      await expect.poll(() => rig.runs()).toEqual(['up']);
      await expect.poll(() => existsSync(rig.path('.live.futurestore-sync/command-due'))).toBe(false);
      await rig.site.away();
      if (restarts) sync = await sync.stop().then(() => rig.sync(...toDirectory, ...recording()));
      await sync.said('may be outdated');
      rig.site.passes(50_000);
      await rig.site.back();
      await sync.said('so that shared/a can be renewed');
      await rig.set({ a: 'up again' });
      await expect.poll(() => rig.runs()).toEqual(['up', 'up again']);
    },
  );

  test.for([toDirectory, toFile])(
    'writes other changes beside the expired values that an earlier process has left: %s %s',
    async (to, { expect, onTestFinished }) => {
      const rig = await Rig.start({ onTestFinished });
      const content = (): unknown =>
        to === toFile ? JSON.parse(readFileSync(rig.path('live.json'), 'utf8')) : rig.files();
      await rig.writer.resolve('shared/a', Uint8Array.of(0xff), { ttlMs: 100_000 });
      await rig.writer.resolve('shared/a/b', '\ufeffup', { ttlMs: 100_000 });
      await rig.writer.resolve('shared/c', 'up', { ttlMs: 3_600_000 });
      await rig.once(...to);
      const { c: _, ...expiring } = content() as Record<string, unknown>;
      await rig.site.away();
      const sync = rig.sync(...to);
      await sync.said('may be outdated');
      rig.site.passes(100_000);
      await rig.site.back();
      await sync.said('so that shared/a and 1 more can be renewed');
      await rig.writer.delete('shared/c');
      await rig.set({ d: 'new' });
      await expect.poll(content).toEqual({ ...expiring, d: 'new' });
    },
  );
});
