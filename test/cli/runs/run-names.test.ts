/** A plan's name stands for a run only if it fits no other, in the command and in the library. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.ts';
import { Orchestration } from '../../../src/orchestration/index.ts';
import { readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { FakeCluster, nodeRecordOf } from './support.ts';

/** The command `fail` fails, and `hang` never ends. */
class Site {
  readonly cluster = new FakeCluster(
    { web1: nodeRecordOf({ takes: ['command'] }), web2: nodeRecordOf({ takes: ['command'] }) },
    (_, { work }) => {
      const command = work.kind === 'command' ? work.command : '';
      if (command === 'hang') return undefined;
      return { outcome: command === 'fail' ? 'failed' : 'changed', cause: command, runs: [] };
    },
  );
  readonly #directory = temporaryDirectory();

  constructor() {
    onTestFinished(() => this.#directory.remove());
  }

  plan(...line: readonly string[]): ReturnType<typeof runCommand> {
    const { client } = this.cluster;
    return runCommand(['plan', ...line], { client, workingDirectory: this.#directory.path });
  }

  /** `what` is `ask`, or a command with its nodes. Returns the run's id. */
  async start(what: string, ...options: readonly string[]): Promise<string> {
    const [command, nodes = 'web*'] = what.split(' ');
    const action = command === 'ask' ? 'approve: Go?' : `command: ${command}, targets: ${nodes}`;
    writeFileSync(join(this.#directory.path, 'web.yaml'), `steps: [{ name: one, ${action} }]`);
    return (await this.plan('run', './web.yaml', '--no-wait', ...options)).stdout.trim();
  }

  /** The id of the run that `plan resume web` has resumed. */
  async resumeByName(): Promise<string | undefined> {
    const { stdout } = await this.plan('resume', 'web', '--no-wait');
    const read = readPlanRun(
      this.cluster.futures.get(`plans/web/runs/${stdout.trim()}`)?.value ?? new Uint8Array(),
    );
    return read.ok ? read.value.resumes?.run : undefined;
  }
}

describe.each([
  ['resume', 'fail', 'failed: step one failed'],
  ['cancel', 'hang', 'in progress'],
  ['approve', 'ask', 'in progress'],
  ['refuse', 'ask', 'in progress'],
] as const)('%s', (action, what, state) => {
  test('refuses a name that fits two runs, lists them, and takes an id', async () => {
    const site = new Site();
    const ids = [await site.start(what), await site.start(what)];
    const before = new Map(site.cluster.futures);
    const { code, stderr } = await site.plan(action, 'web');
    expect(code).toBe(2);
    for (const id of ids) expect(stderr).toContain(`${id} (${state}`);
    const library = new Orchestration(site.cluster.client as Client);
    await expect(library[action]('web')).rejects.toThrow('the name web fits 2 runs');
    expect(site.cluster.futures).toEqual(before);
    await site.plan(action, ids[0] ?? '');
    expect(site.cluster.futures).not.toEqual(before);
  });
});

test('an answer goes to the only run that asks, and a cancellation to the only one in progress', async () => {
  const site = new Site();
  const [asking, hanging] = [await site.start('ask'), await site.start('hang')];
  await site.start('fail');
  expect(JSON.parse((await site.plan('approve', 'web', '--json')).stdout)).toMatchObject({ run: asking });
  expect(JSON.parse((await site.plan('cancel', 'web', '--json')).stdout)).toMatchObject({ run: hanging });
});

describe('a name fits only the newest failed run', () => {
  test('if it has resumed the others', async () => {
    const site = new Site();
    const first = await site.start('fail');
    expect(await site.resumeByName()).toBe(first);
    expect([first, undefined]).not.toContain(await site.resumeByName());
  });

  test.each([
    ['if a later run has succeeded on the nodes of an older failure', ['fail', 'work']],
    ['if several have done so together', ['fail', 'work web1', 'work web2']],
  ])('%s', async (_, history) => {
    const site = new Site();
    for (const what of history) await site.start(what);
    const newest = await site.start('fail');
    expect(await site.resumeByName()).toBe(newest);
  });

  test('if the older failure was a dry run', async () => {
    const site = new Site();
    await site.start('fail', '--noop');
    const newest = await site.start('fail');
    expect(await site.resumeByName()).toBe(newest);
  });
});

test.each([
  ['on only some of its nodes', 'work web1', []],
  ['of a dry run', 'work', ['--noop']],
])('a success %s does not replace an older failure', async (_, what, options) => {
  const site = new Site();
  const older = await site.start('fail');
  await site.start(what, ...options);
  await site.start('fail');
  expect(await site.plan('resume', 'web')).toMatchObject({ code: 2, stderr: expect.stringContaining(older) });
});
