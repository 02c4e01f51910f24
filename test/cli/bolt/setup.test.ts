import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { runCommand, temporaryDirectory } from '../support/command.ts';

/** A project on a machine that has both programs in PATH. */
const project = (files: Readonly<Record<string, string | Uint8Array>>) => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = (name: string): string => join(directory.path, name);
  const all = {
    'bolt-project.yaml': 'name: site\n',
    'bin/futurestore': '',
    'bin/futurestore-ssh': '',
    ...files,
  };
  for (const [name, content] of Object.entries(all)) {
    fs.mkdirSync(dirname(path(name)), { recursive: true });
    fs.writeFileSync(path(name), content);
  }
  return {
    path,
    inventory: (): string => fs.readFileSync(path('inventory.yaml'), 'utf8'),
    setup: async (...options: readonly string[]) => {
      const place = { workingDirectory: path('bin'), variables: { PATH: path('bin') } };
      const { code, stdout, stderr } = await runCommand(['bolt', 'setup', ...options], place);
      return { code, stdout: stdout.replaceAll(directory.path, '.'), stderr };
    },
  };
};

const ssh = {
  'native-ssh': true,
  'ssh-command': ['futurestore-ssh'],
  'copy-command': ['futurestore-ssh', '--copy'],
};

const existing = `---
# Our machines
groups:
- name: web   # front end
  targets: [web1,   web2]
  config: {ssh: {load-config: no}}
config:
    ssh:
        user: 'deploy'
        ssh-command:
          - sshpass
          - -phunter2
        run-as: root # for all

    # Windows
    winrm: {ssl: false}
`;

test.each(['\n', '\r\n'])(
  'it changes only its own settings, reports them, and is then done: %j',
  async (newline) => {
    const { setup, inventory, path } = project({ 'inventory.yaml': existing.replaceAll('\n', newline) });
    fs.chmodSync(path('inventory.yaml'), 0o640);
    const { code, stdout } = await setup();
    expect([code, ...stdout.split('\n').slice(0, 5)]).toEqual([
      0,
      'Changed ./inventory.yaml:',
      '  add config.ssh.native-ssh: true',
      '  replace config.ssh.ssh-command: [futurestore-ssh]',
      '  add config.ssh.copy-command: [futurestore-ssh, --copy]',
      '  replace groups[0].config.ssh.load-config: true',
    ]);
    const changed = existing
      .replace('load-config: no', 'load-config: true')
      .replace(/\n +- sshpass\n.*/, ' [futurestore-ssh]')
      .replace('all\n', 'all\n        native-ssh: true\n        copy-command: [futurestore-ssh, --copy]\n')
      .replaceAll('\n', newline);
    expect(inventory()).toBe(changed);
    expect(fs.statSync(path('inventory.yaml')).mode & 0o777).toBe(0o640);
    expect((await setup()).stdout).toMatch(/^.\/inventory.yaml is up to date\n/);
    expect([inventory(), fs.existsSync(path('modules'))]).toEqual([changed, false]);
  },
);

test.each([
  '',
  '# nothing yet',
  '---\n',
  '{}',
  '\uFEFFversion: 2\n',
  'config:\n',
  'config: ~ # later\ntargets: []\n',
  'config:\n  ssh: # later\nvars: {a: 1}',
  'config: {transport: ssh}\ntargets:\n',
  'vars:\n  motd: |\n    Hello\n...\n',
  '{"config": {"ssh": {"native-ssh": false}}}',
  'vars: &s {tmpdir: /var/tmp}\nconfig:\n  ssh:\n    <<: *s\n',
])('an inventory without targets also gets the plugin: %j', async (text) => {
  const { setup, inventory, path } = project({ 'inventory.yaml': text });
  expect(await setup()).toMatchObject({ code: 0, stderr: '' });
  const before = (parse(text, { version: '1.1' }) ?? {}) as { vars?: unknown };
  expect(parse(inventory(), { version: '1.1' })).toMatchObject({
    ...(before.vars !== undefined && { vars: before.vars }),
    config: { ssh: { ...ssh, user: 'root' } },
    targets: [{ _plugin: 'futurestore' }],
    groups: [{ _plugin: 'futurestore', list: 'groups' }],
  });
  expect(inventory().match(/#.*/g)).toEqual(text.match(/#.*/g));
  expect(fs.existsSync(path('modules/futurestore/tasks/resolve_reference.rb'))).toBe(true);
  expect((await setup()).stdout).not.toMatch(/Changed|Linked/);
});

test('--add-nodes keeps clear of existing groups, and a later run keeps the profile', async () => {
  const files = {
    'inventory.yaml': `${existing}targets: [db1]\n`,
    'ops.yaml': '',
    'bolt-project.yaml': 'modulepath: [/etc, site]',
  };
  const { setup, inventory, path } = project(files);
  await setup('--add-nodes', '--profile', '../ops.yaml');
  await setup();
  const profile = path('ops.yaml');
  expect(parse(inventory())).toMatchObject({
    config: { ssh: { 'ssh-command': ['futurestore-ssh', '--profile', profile] } },
    targets: ['db1', { _plugin: 'futurestore', profile }],
    groups: [{ name: 'web' }, { _plugin: 'futurestore', list: 'groups', prefix: 'futurestore_', profile }],
  });
  expect(fs.existsSync(path('site/futurestore/bolt_plugin.json'))).toBe(true);
});

test('a later run changes only the options that it is given, also for the plugin', async () => {
  const other = { _plugin: 'futurestore', profile: 'other-cluster.yaml' };
  const { setup, inventory, path } = project({ 'old.yaml': '', 'new.yaml': '', token: '', 'ops.key': '' });
  await setup('--profile', '../old.yaml');
  fs.writeFileSync(path('inventory.yaml'), inventory().replace('targets: [', `$&${JSON.stringify(other)}, `));
  await setup('--key', '../ops.key');
  await setup('--token-file', '../token');
  await setup('--profile', '../new.yaml');
  const options = ['--profile', path('new.yaml'), '--key', path('ops.key'), '--token-file', path('token')];
  const plugin = { _plugin: 'futurestore', profile: path('new.yaml'), token_file: path('token') };
  expect(parse(inventory())).toEqual({
    config: {
      ssh: {
        'native-ssh': true,
        'ssh-command': ['futurestore-ssh', ...options],
        'copy-command': ['futurestore-ssh', '--copy', ...options],
        user: 'root',
      },
    },
    targets: [other, plugin],
    groups: [{ ...plugin, list: 'groups' }],
  });
});

test('a plugin that is added later gets the profile of the first run', async () => {
  const { setup, inventory, path } = project({ 'inventory.yaml': 'targets: [db1]\n', 'ops.yaml': '' });
  await setup('--profile', '../ops.yaml');
  await setup('--add-nodes');
  expect(parse(inventory())).toMatchObject({ targets: ['db1', { profile: path('ops.yaml') }] });
});

test('--noop writes nothing', async () => {
  const { setup, path } = project({});
  expect((await setup('--noop')).stdout).toMatch(/^Would change[^]*Would link/);
  expect(fs.readdirSync(path('.')).toSorted()).toEqual(['bin', 'bolt-project.yaml']);
});

test('it warns of targets that will not use relays', async () => {
  const text =
    'targets:\n- {uri: a, config: {transport: winrm}}\n- {uri: b, config: {ssh: {ssh-command: ssh}}}\n';
  expect((await project({ 'inventory.yaml': text }).setup()).stderr).toMatch(
    /targets\[0\].config.transport is winrm.*\n.*targets\[1\].config.ssh.ssh-command overrides/,
  );
});

test.each([
  [{ 'inventory.yaml': 'config: [' }, 'is not valid YAML'],
  [{ 'inventory.yaml': 'a: 1\n---\nb: 2\n' }, 'is not valid YAML'],
  [{ 'inventory.yaml': '# a\rtargets: [a]' }, 'end with CR alone'],
  [{ 'inventory.yaml': '- web1' }, 'is not a Bolt inventory'],
  [{ 'inventory.yaml': 'config: {ssh: {_plugin: yaml}}' }, 'gets its config.ssh from a plugin'],
  [
    { 'inventory.yaml': 'vars: &s {user: a}\nconfig: {ssh: *s}' },
    'set config.ssh.native-ssh to true yourself',
  ],
  [{ 'inventory.yaml': 'vars: &c {ssh: {user: a}}\nconfig:\n  <<: *c' }, 'cannot be changed safely'],
  [{ 'inventory.yaml': Buffer.from('# caf\xe9', 'latin1') }, 'is not UTF-8'],
  [{ 'inventory.yaml': '', '.modules/futurestore/metadata.json': '{}' }, 'has no inventory plugin'],
])('what it cannot change stays as it is: %#', async (files, problem) => {
  const { setup, path } = project(files);
  expect(await setup()).toEqual({ code: 2, stdout: '', stderr: expect.stringContaining(problem) });
  expect(fs.readFileSync(path('inventory.yaml'))).toEqual(Buffer.from(files['inventory.yaml']));
});
