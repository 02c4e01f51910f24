/** Tasks of Puppet modules by order: how they are started, and what becomes of what they say. */
import { chmodSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  WholeFloat,
  type OrderResult,
  type ParameterValue,
  type TaskWork,
} from '../../src/orchestration/plans/model/index.ts';
import { canonicalWorkJson, taskWorkOf, writeOrder } from '../../src/orchestration/plans/records/index.ts';
import { makeOperatorKey, signWork, checksumOf, TaskLibrary } from '../../src/orchestration/work/index.ts';
import { filesOf } from '../../src/relay/orders/order-files.ts';
import { programFor } from '../../src/relay/orders/programs.ts';
import { Node } from './support/orders.ts';
import { Site } from './support/site.ts';

let site: Site;
let node: Node;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
});
afterEach(async () => {
  node.go();
  await node.idle();
  await site.close();
});

const write = (files: Readonly<Record<string, string>>): string => {
  const modules = join(site.directory, 'modules');
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    writeFileSync(join(modules, name), text);
  }
  return modules;
};

/** Runs the task `shop` of these files. */
const ran = async (
  files: Readonly<Record<string, string>>,
  parameters: Readonly<Record<string, ParameterValue>> = {},
  order: { readonly noop?: boolean; readonly settings?: Partial<Node['settings']> } = {},
): Promise<OrderResult> => {
  const modulepath = write(files);
  const found = new TaskLibrary([modulepath]).find('shop');
  if (typeof found === 'string') throw new Error(found);
  const settings = { ...node.settings, take: ['task'], modulepath, ...order.settings } as const;
  await site.relay(node.with({ settings }));
  return node.result(await node.give(taskWorkOf(found, parameters), { noop: order.noop === true }));
};

describe('a task', () => {
  test('gets its parameters as JSON and in variables, and what it says is data', async () => {
    const script = 'cat; echo "$PT_list $PT_text $PT__task" >&2';
    const result = await ran({ 'shop/tasks/init.sh': script }, { list: [1, 'a b'], text: 'x "y"' });
    expect(result).toMatchObject({
      outcome: 'changed',
      data: { list: [1, 'a b'], text: 'x "y"', _task: 'shop' },
      exitCode: 0,
    });
    expect(result.output?.text).toContain('[1,"a b"] x "y" shop\n');
  });

  test.each([
    ['x', 131_063, '131063\n'],
    ['x', 131_064, '0\n'],
    ['€', 44_000, '0\n'],
  ])('gets a variable that is as long as the kernel allows: %s, %i times', async (letter, count, text) => {
    const files = { 'shop/tasks/init.sh': 'echo ${#PT_text}' };
    expect((await ran(files, { text: letter.repeat(count) })).output?.text).toBe(text);
  });

  test.each([
    ['#!\t/bin/cat\n', { outcome: 'changed', output: { text: '#!\t/bin/cat\n' } }],
    [
      '#!/bin/sh\r\n',
      { cause: 'the first line of shop/tasks/init.sh ends with CR LF: save the file with LF line endings' },
    ],
  ])('has the first line %j', async (script, result) => {
    expect(await ran({ 'shop/tasks/init.sh': script })).toMatchObject(result);
  });

  test('finds its files below _installdir, also those of other modules', async () => {
    const files = {
      'shop/tasks/init.json': JSON.stringify({
        input_method: 'environment',
        files: ['shop/files/a.sh', 'other/lib/'],
      }),
      'shop/tasks/init.sh':
        '. "$PT__installdir/shop/files/a.sh"; cat "$PT__installdir/other/lib/deep/b"; cat',
      'shop/files/a.sh': 'echo from a',
      'other/lib/deep/b': 'from b\n',
    };
    expect(await ran(files)).toMatchObject({ outcome: 'changed', output: { text: 'from a\nfrom b\n' } });
  });

  test("keeps the modes that its files have in the node's modules", async () => {
    const files = {
      'shop/tasks/init.json': JSON.stringify({ files: ['shop/files/a'] }),
      'shop/tasks/init.sh': 'stat -c %a "$PT__installdir/shop/files/a"',
      'shop/files/a': '',
    };
    chmodSync(join(write(files), 'shop/files/a'), 0o640);
    expect((await ran(files)).output?.text).toBe('640\n');
  });

  test('has a HOME and a USER though the relay has none, and no parameters but its own', async () => {
    for (const name of ['HOME', 'USER', 'LOGNAME']) vi.stubEnv(name, undefined);
    vi.stubEnv('PT_other', 'x');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { homedir, username } = userInfo();
    const { output } = await ran({ 'shop/tasks/init.sh': 'echo "$HOME $USER $LOGNAME$PT_other"' });
    expect(output?.text).toBe(`${homedir} ${username} ${username}\n`);
  });

  test('is started through its interpreter, so it runs where nothing may be executed', () => {
    const modulepath = write({ 'shop/tasks/init.sh': '#! /usr/bin/env  -S sh -e \n' });
    const found = new TaskLibrary([modulepath]).find('shop');
    if (typeof found === 'string') throw new Error(found);
    const work = taskWorkOf(found, {});
    const order = { work, noop: false, beginByMs: 0, timeoutMs: 1, purpose: '' };
    const place = { directory: '/o', files: { ...found, secrets: {} }, hasPuppet: false };
    expect(programFor(work, order, place).task.commands).toMatchObject([
      { program: '/usr/bin/env', arguments: ['-S sh -e', '/o/files/shop/tasks/init.sh'] },
    ]);
  });

  test('can name its own directory among its files', async () => {
    const files = {
      'shop/tasks/init.json': JSON.stringify({ files: ['shop/tasks/'] }),
      'shop/tasks/init.sh': '. "$PT__installdir/shop/tasks/common.sh"',
      'shop/tasks/common.sh': 'echo common',
    };
    expect(await ran(files)).toMatchObject({ outcome: 'changed', output: { text: 'common\n' } });
  });

  test("looks for the Ruby of Puppet's packages if the system has none", async () => {
    const { output } = await ran({ 'shop/tasks/init.sh': 'echo "${PATH##*:}"' });
    expect(output?.text).toBe('/opt/puppetlabs/puppet/bin\n');
  });

  test('runs the first implementation whose needs the node meets', async () => {
    const implementations = [
      { name: 'windows.ps1', requirements: ['powershell'] },
      { name: 'ruby.sh', requirements: ['puppet-agent'] },
      { name: 'linux.sh', requirements: ['shell'] },
    ];
    const files = {
      'shop/tasks/init.json': JSON.stringify({ implementations }),
      'shop/tasks/windows.ps1': '',
      'shop/tasks/ruby.sh': 'echo puppet',
      'shop/tasks/linux.sh': 'echo shell',
    };
    expect((await ran(files)).output?.text).toBe('puppet\n');
  });

  test('fails if nothing of it fits this node', async () => {
    const implementations = [{ name: 'w.ps1', requirements: ['powershell'] }];
    const files = { 'shop/tasks/init.json': JSON.stringify({ implementations }), 'shop/tasks/w.ps1': '' };
    expect(await ran(files)).toMatchObject({
      outcome: 'failed',
      cause: 'the task shop cannot run on this node: it needs powershell',
    });
  });

  test.each([
    ['an _error', `echo '{"_error":{"msg":"no room","kind":"a/b"}}'`, 'no room'],
    ['its stderr, if stdout is empty', 'echo a >&2; echo b >&2; exit 7', 'exited with code 7: a; b'],
    ['its exit code', 'echo half; echo warning >&2; exit 7', 'exited with code 7: half'],
  ])('has failed because of %s', async (_why, script, cause) => {
    expect(await ran({ 'shop/tasks/init.sh': script })).toMatchObject({ outcome: 'failed', cause });
  });

  test('shows _output, and keeps nothing of what is sensitive', async () => {
    const script = `echo '{"_output":"made a key","id":7,"_sensitive":{"key":"only-for-me"}}'`;
    const result = await ran({ 'shop/tasks/init.sh': script });
    expect(result).toMatchObject({ output: { text: 'made a key\n' }, data: { id: 7 } });
    expect(JSON.stringify(result)).not.toContain('only-for-me');
  });

  test('can say numbers that JavaScript would round, and 4.0', async () => {
    const said =
      '{"ns":1766000000123456789,"s":0.30000000000000004,"load":4.0,"_error":"bad","_sensitive":"only-for-me"}';
    const result = await ran({ 'shop/tasks/init.sh': `echo '${said}'` });
    expect(result).toMatchObject({ outcome: 'failed', cause: 'bad' });
    expect(result.data).toStrictEqual({
      ns: '1766000000123456789',
      s: '0.30000000000000004',
      load: new WholeFloat(4),
      _error: expect.objectContaining({ details: { original_error: 'bad' } }) as unknown,
    });
    expect(JSON.stringify(result)).not.toContain('only-for-me');
  });

  test.each([
    [true, { data: { _noop: true } }],
    [false, { cause: 'would run the task shop' }],
  ])('that supports noop is run with it, and no other one: %s', async (supports, result) => {
    const files = {
      'shop/tasks/init.json': JSON.stringify({ supports_noop: supports }),
      'shop/tasks/init.sh': 'cat',
    };
    expect(await ran(files, {}, { noop: true })).toMatchObject({ outcome: 'changed', ...result });
  });

  test('is refused if the profile names others, or if its files are not those of the order', async () => {
    const files = { 'shop/tasks/init.sh': 'echo old' };
    expect(await ran(files, {}, { settings: { tasks: ['package'] } })).toMatchObject({
      outcome: 'failed',
      cause: 'web1 refused to run the task shop: it is not listed in orders.tasks in the relay profile',
    });
    const found = new TaskLibrary([write(files)]).find('shop');
    if (typeof found === 'string') throw new Error(found);
    const work: TaskWork = taskWorkOf(found, {});
    write({ 'shop/tasks/init.sh': 'echo new' });
    const settings = { ...node.settings, take: ['task'], modulepath: write({}) } as const;
    await site.replaceRelay(node.with({ settings }));
    expect(await node.result(await node.give(work))).toMatchObject({
      outcome: 'failed',
      cause: expect.stringMatching(/^this node has a different version of the task shop/) as string,
    });
  });

  test.each([[['task']], [['task', 'script']]] as const)(
    "futurestore::patch is the node's own version, whichever the order names: with %j",
    async (take) => {
      const modulepath = write({
        'futurestore/tasks/patch.sh': 'echo own',
        'futurestore/tasks/other.sh': '',
      });
      const found = new TaskLibrary([modulepath]).find('futurestore::patch');
      if (typeof found === 'string') throw new Error(found);
      await site.relay(node.with({ settings: { ...node.settings, take, modulepath } }));
      const work = { ...taskWorkOf(found, {}), sums: { 'futurestore/tasks/patch.sh': 'a'.repeat(64) } };
      expect((await node.result(await node.give(work))).output?.text).toBe('own\n');
      const programs = work.programs.map((program) => ({ ...program, file: 'futurestore/tasks/other.sh' }));
      const other = {
        ...work,
        programs,
        sums: { 'futurestore/tasks/other.sh': checksumOf(Buffer.from('')) },
      };
      expect((await node.result(await node.give(other))).cause).toMatch(/^this node has a different version/);
    },
  );

  test('can only be what the node has under this name, with parameters that fit', async () => {
    const parameters = { mode: { type: 'Enum[a, b]' } };
    const modulepath = write({
      'shop/tasks/init.json': JSON.stringify({ parameters }),
      'shop/tasks/init.sh': 'echo shop',
      'exec/tasks/init.sh': 'echo exec',
    });
    const library = new TaskLibrary([modulepath]);
    const [shop, other] = [library.find('shop'), library.find('exec')];
    if (typeof shop === 'string' || typeof other === 'string') throw new Error('no task');
    await site.relay(
      node.with({ settings: { ...node.settings, take: ['task'], tasks: ['shop'], modulepath } }),
    );
    const causeOf = async (work: TaskWork) => (await node.result(await node.give(work))).cause;
    expect(await causeOf({ ...taskWorkOf(other, {}), name: 'shop' })).toMatch(
      /^this node has a different version/,
    );
    expect(await causeOf(taskWorkOf(shop, { mode: 'c; id' }))).toBe(
      'the parameter mode of shop must be one of a, b',
    );
    expect(await causeOf(taskWorkOf(shop, { mode: 'b' }))).toBeUndefined();
  });
});

test('directories and links to nothing beside the tasks are no tasks', () => {
  const modules = write({
    'shop/tasks/open.sh': '',
    'shop/tasks/open/helper.sh': '',
    'shop/tasks/lib/helper.sh': '',
    'other/tasks': 'a file',
  });
  symlinkSync('nothing', join(modules, 'shop/tasks/gone.sh'));
  symlinkSync('open.sh', join(modules, 'shop/tasks/linked.sh'));
  expect(new TaskLibrary([modules]).list.filter(({ name }) => !name.startsWith('futurestore'))).toEqual([
    { name: 'shop::linked', description: '' },
    { name: 'shop::open', description: '' },
  ]);
});

describe('a task that brings its files', () => {
  const bringing = async (script: string): Promise<TaskWork> => ({
    kind: 'task',
    name: 'shop',
    parameters: {},
    programs: [{ file: 'shop/tasks/init.sh', needs: [], input: 'both', files: [] }],
    sums: { 'shop/tasks/init.sh': checksumOf(Buffer.from(script)) },
    sent: await node.send({ 'shop/tasks/init.sh': script }),
  });

  test('needs a signature where scripts need one', async () => {
    const { privateKey, publicKey } = makeOperatorKey();
    const modulepath = write({ 'shop/tasks/init.sh': 'echo own' });
    const wanted = { take: ['script', 'task'], signed: ['script'], keys: { ops: publicKey } } as const;
    await site.relay(node.with({ settings: { ...node.settings, ...wanted, modulepath } }));
    const work = await bringing('echo new');
    expect((await node.result(await node.give(work))).cause).toMatch(/^this node has a different version/);
    const text = { kind: 'program', nodes: ['web1'], untilMs: Date.now() + 3_600_000, id: 's1' } as const;
    const signed = signWork({ ...text, content: canonicalWorkJson(work) }, 'ops', privateKey);
    expect((await node.result(await node.give({ ...work, signed }))).output?.text).toBe('new\n');
    expect((await node.result(await node.give(await bringing('echo own')))).output?.text).toBe('own\n');
  });

  test('fails if they are little in the store, and too much when they are unpacked', async () => {
    await site.relay(node.with({ settings: { ...node.settings, take: ['script', 'task'] } }));
    const result = await node.result(await node.give(await bringing('#'.repeat(13 * 1024 * 1024))));
    expect(result).toMatchObject({
      outcome: 'failed',
      cause: expect.stringMatching(/exceeded the configured limit/) as string,
    });
  });

  test.each(['shop/../../x', 'shop/\n/../../../x', 'shop/\r/../../../x', 'shop/\u2028/../../../x'])(
    'has none outside its modules: %j',
    async (name) => {
      const work = { ...(await bringing('true')), sums: { [name]: checksumOf(Buffer.from('')) } };
      expect(() => writeOrder({ work, noop: false, beginByMs: 0, timeoutMs: 1, purpose: '' })).toThrow(
        'must be a module file',
      );
    },
  );
});

test.skipIf(process.getuid?.() !== 0)(
  'a task runs as another user, with its input and a writable copy of its files (needs root)',
  async () => {
    const modulepath = write({
      'shop/tasks/init.json': JSON.stringify({ files: ['shop/files/a'] }),
      'shop/tasks/init.sh':
        'touch "$0.scratch" && id -un; cat "$PT__installdir/shop/files/a"; wc -l < /dev/stdin; echo "$PT__installdir" >&2',
      'shop/files/a': 'from a\n',
    });
    const found = new TaskLibrary([modulepath]).find('shop');
    if (typeof found === 'string') throw new Error(found);
    await site.relay(node.with({ settings: { ...node.settings, take: ['task'], modulepath } }));
    const { output } = await node.result(await node.give({ ...taskWorkOf(found, {}), runAs: 'nobody' }));
    expect(output).toMatchObject({
      stdout: 'nobody\nfrom a\n0\n',
      stderr: expect.stringMatching(/\/files\n$/) as string,
    });
    expect(existsSync(dirname(output?.stderr?.trim() ?? '/'))).toBe(false);
  },
);

test('a file that the Puppet server has supplied is not reported as missing', async () => {
  const content = Buffer.from('true');
  const sums = { 'a/tasks/init.sh': checksumOf(content), 'a/files/lost': checksumOf(content) };
  const work: TaskWork = { kind: 'task', name: 'a', parameters: {}, programs: [], sums };
  const tasks = {
    answer: () => Promise.reject(new Error('not needed')),
    files: () => Promise.resolve(new Map([['a/tasks/init.sh', { content, mode: 0o755 }]])),
  };
  const sources = { text: undefined, takesFiles: true, modulepath: [], tasks };
  await expect(filesOf(work, sources, new AbortController().signal)).rejects.toThrow(
    /^a\/files\/lost [^;]*$/,
  );
});
