/** Console processes on a real cluster: what they send, and what they keep, when one of them is killed. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { SMTPServer } from 'smtp-server';
import { expect, onTestFinished, test } from 'vitest';
import { takeTurn, type Client, type OperationResult } from '../../src/client/index.ts';
import { History } from '../../src/console/history/history.ts';
import { answerStep, startPublished } from '../../src/orchestration/operations/index.ts';
import { startConsoleProcess } from '../console/support/console-process.ts';
import { Receiver, verified, webhookSecret } from '../console/support/receiver.ts';
import { Rig } from '../console/support/rig.ts';

const plan = `
parameters:
  version: { type: 'Enum[hunter2]' }
steps:
  - name: gate
    approve: { question: Deploy $version?, requester: true }
  - name: web
    apply: profile::web
    targets: web1
    require: gate
`;

const keepTurn = async (client: Client): Promise<void> => {
  const turn = await takeTurn(
    { turn: 'db', node: 'db1', atMost: 1 },
    {
      get: (key) => client.get(key),
      write: async (operation) => (await client.batch([operation])).results[0] as OperationResult,
      settled: async (key) => void (await client.await(key)),
      pause: (ms) => sleep(ms),
    },
  );
  await turn.keep('hunter2');
};

/** Its only start time has just passed, and so has its window. */
const missSchedule = async (client: Client): Promise<void> => {
  const atMs = (await client.clock()) - 10;
  const begins = { kind: 'once', atMs };
  const schedule = {
    plan: 'p',
    files: {},
    tasks: {},
    parameters: {},
    noop: false,
    begins,
    zone: 'UTC',
    windowMs: 1,
  };
  const state = { sinceMs: atMs - 1, isPaused: false };
  await client.batch((batch) =>
    batch
      .resolve('schedules/nightly', { json: schedule })
      .resolve('schedules/nightly/state', { json: state }),
  );
};

const patiently = { timeout: 150_000, interval: 200 };

test(
  'a console is killed during a delivery, and the other one delivers everything',
  { timeout: 400_000 },
  async () => {
    const receiver = await Receiver.start();
    onTestFinished(() => receiver.close());
    const mails: string[] = [];
    const recipients: string[] = [];
    const smtp = new SMTPServer({
      // The second recipient is greylisted once.
      onRcptTo: ({ address }, _, done) =>
        done(
          recipients.push(address) === 2 ? Object.assign(new Error('later'), { responseCode: 451 }) : null,
        ),
      authOptional: true,
      disableReverseLookup: true,
      disabledCommands: ['STARTTLS'],
      onData: (stream, _, accept) => void text(stream).then((raw) => (mails.push(raw), accept())),
    }).on('error', () => undefined);
    await once(smtp.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => smtp.close());
    const rig = await Rig.start({ parts: [] });
    onTestFinished(() => rig.close());
    await rig.stopConsole();
    writeFileSync(rig.path('secret'), `${webhookSecret}\n`);
    const server = `127.0.0.1:${(smtp.server.address() as AddressInfo).port}`;
    const notifications = {
      ci: { type: 'webhook', url: `${receiver.url}/hunter2`, secret: { file: 'secret' } },
      team: {
        type: 'mail',
        server,
        tls: 'none',
        from: 'a@example.com',
        to: ['b@example.com', 'grey@example.com'],
        events: ['run.failed'],
      },
    };
    const settings = { notifications, listen: '127.0.0.1:0' };
    const web1 = await rig.node('web1');
    const db1 = await rig.node('db1');
    web1.fails = 'exit 1: password hunter2';
    await rig.publish('deploy', plan);

    const first = await startConsoleProcess(rig, 'first', settings);
    receiver.answer = () => first.stop('SIGKILL');
    await rig.admin.await('futurestore/console/notifications/ci/state');
    const second = await startConsoleProcess(rig, 'second', settings);
    const context = rig.adminContext();
    const started = await startPublished(context, { plan: 'deploy', parameters: { version: 'hunter2' } });
    await expect.poll(() => first.child.signalCode, patiently).toBe('SIGKILL');
    receiver.answer = (response) => response.end();
    await answerStep(context, started, { step: 'gate' });
    await keepTurn(db1.client);
    await missSchedule(rig.admin);
    const types = (): string[] => receiver.received.map((one) => verified(one).type);
    await expect
      .poll(types, patiently)
      .toEqual(expect.arrayContaining(['run.failed', 'turn.stuck', 'schedule.missed', 'incident.started']));
    const asked = receiver.received.filter((one) => verified(one).type === 'approval.requested');
    expect(asked.map(({ headers, body }) => [headers['webhook-id'], body])).toEqual(
      Array.from({ length: 2 }, () => [asked[0]?.headers['webhook-id'], asked[0]?.body]),
    );
    await expect
      .poll(() => mails, patiently)
      .toEqual([1, 2].map(() => expect.stringContaining('Subject: [Futurestore] deploy failed') as string));
    expect(recipients).toEqual(['b@example.com', 'grey@example.com', 'grey@example.com']);

    // A later run that succeeds ends the incident.
    web1.fails = undefined;
    const again = await startPublished(context, { plan: 'deploy', parameters: { version: 'hunter2' } });
    await expect
      .poll(() => types().filter((type) => type === 'approval.requested'), patiently)
      .toHaveLength(3);
    await answerStep(context, again, { step: 'gate' });
    await expect.poll(types, patiently).toContain('incident.ended');
    expect(await second.stop('SIGTERM')).toEqual([0, null]);
    const said = [...receiver.received.map(({ body }) => body), ...mails, first.log(), second.log()].join();
    expect(said).not.toContain('hunter2');
    expect(said).not.toContain(webhookSecret);

    // The killed console catches up, and then has what the other has.
    const [killed, other] = await Promise.all(
      ['first', 'second'].map((name) => History.open(rig.path(name, 'history'), 400)),
    );
    await killed?.catchUp(rig.admin);
    const pages = [
      await killed?.search({ allows: () => true }, {}),
      await other?.search({ allows: () => true }, {}),
    ];
    const details = await other?.run({ allows: () => true }, 'deploy', started.run);
    await Promise.all([killed?.close(), other?.close()]);
    expect(pages[0]?.entries).toEqual(pages[1]?.entries);
    expect(pages[0]?.entries.map(({ status }) => status)).toEqual(['ok', 'failed', 'published']);
    expect(details).toMatchObject({ version: 1, parameters: { version: 'hunter2' }, failedCount: 1 });
  },
);
