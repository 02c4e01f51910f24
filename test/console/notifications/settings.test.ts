import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readConsoleSettings } from '../../../src/cli/configuration/console/read.ts';
import { testNotifications } from '../../../src/cli/console/test-notification.ts';
import type { CommandEnvironment } from '../../../src/cli/command/environment.ts';
import { newConsoleKey } from '../../../src/console/index.ts';
import { makeCa } from '../../support/certificates.ts';
import { Receiver, verified, webhookSecret } from '../support/receiver.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-notifications-'));
const file = join(directory, 'console.yaml');
const common = {
  url: 'http://127.0.0.1:7480',
  servers: { endpoints: ['wss://127.0.0.1:7421'], ca: (await makeCa('servers')).cert },
  key: newConsoleKey(),
  roles: { staff: { view: true } },
};

afterAll(() => rmSync(directory, { recursive: true }));

const read = (notifications: unknown) => {
  writeFileSync(file, stringify({ ...common, notifications }, { aliasDuplicateObjects: false }));
  return readConsoleSettings(file).notifications;
};

test('the guide’s example is valid, with secret files as editors save them', () => {
  const guide = readFileSync(join(import.meta.dirname, '../../../docs/guides/notifications.md'), 'utf8');
  const example = /```yaml\n([^]*?)```/.exec(guide)?.[1]?.replaceAll('/etc/futurestore/', '') ?? '';
  writeFileSync(join(directory, 'slack-url'), '\uFEFFhttps://chat.example.com/T0/x \r\n');
  writeFileSync(join(directory, 'smtp-password'), Buffer.from('\uFEFFgrößer\r\n', 'utf16le'));
  expect(read((parse(example) as { notifications: unknown }).notifications)).toMatchObject({
    ops: { url: 'https://chat.example.com/T0/x', use_proxy: true },
    'release-managers': {
      password: 'größer',
      tls: 'starttls',
      server: { host: 'smtp.example.com', port: 587 },
    },
  });
});

const slack = { type: 'slack', url: 'https://chat.example.com/hunter2' };
const mail = { type: 'mail', server: 'smtp.example.com:25', from: 'a@example.com', to: ['b@example.com'] };

test.each([
  [{ ...slack, type: 'irc' }, 'ops.type: must be one of webhook, slack, teams, mail'],
  [slack.url, 'ops: must be a group of settings'],
  [{ ...slack, url: 'http://chat.example.com/hunter2' }, 'ops.url: must be one https:// URL'],
  [{ ...slack, url: `${slack.url}\n${slack.url}` }, 'ops.url: must be one https:// URL'],
  [{ ...slack, url: { file: 'none' } }, 'ops.url: '],
  [
    { ...slack, event: ['run.failed'] },
    'ops.event: unknown setting for the type slack (did you mean events?)',
  ],
  [{ ...slack, events: ['failed'] }, 'ops.events[0]: must be one of run.failed'],
  [{ ...slack, events: [] }, 'ops.events: must not be empty'],
  [{ ...slack, type: 'webhook' }, 'ops.secret: is missing'],
  [{ ...slack, type: 'webhook', secret: 'whsec_hunter2' }, 'ops.secret: must be whsec_ and 24 to 64 bytes'],
  [{ ...mail, to: ['a@example.com, b@example.com'] }, 'ops.to[0]: must be one mail address'],
  [{ ...mail, password: 'hunter2' }, 'ops: needs both user and password'],
  [{ ...mail, user: 'a', password: 'hunter2', tls: 'none' }, 'ops: cannot send a password with tls: none'],
])('%j is refused without showing a secret', (ops, problem) => {
  expect(() => read({ ops })).toThrow(problem);
  expect(() => read({ ops })).not.toThrow('hunter2');
});

test('the test message goes to all or to the named destinations, and a failure fails the command', async () => {
  const receiver = await Receiver.start();
  receiver.answer = (response, { path }) => response.writeHead(path === '/gone' ? 404 : 204).end();
  read({
    ci: { type: 'webhook', url: receiver.url, secret: webhookSecret, events: ['turn.stuck'] },
    chat: { type: 'slack', url: `${receiver.url}/gone` },
  });
  let printed = '';
  const stdout = { write: (text: string) => (printed += text) };
  const run = (...names: string[]) =>
    testNotifications(
      { workingDirectory: directory, stdout } as unknown as CommandEnvironment,
      names,
      'console.yaml',
    );
  try {
    await run('ci');
    expect(receiver.received.map((one) => verified(one).type)).toEqual(['test']);
    await expect(run()).rejects.toThrow('the test failed for chat');
    expect(printed).toMatch(/^ci: delivered\nci: delivered\nchat: .* 404: check the url/);
    await expect(run('cj')).rejects.toThrow('there is no destination cj: choose from ci, chat');
  } finally {
    receiver.close();
  }
});
