/** What arrives at real HTTP and SMTP servers. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { text } from 'node:stream/consumers';
import { SMTPServer, type SMTPServerOptions } from 'smtp-server';
import { describe, expect, onTestFinished, test } from 'vitest';
import { greetingOf } from '../../../src/console/notifications/mail.ts';
import { notificationId, type Notification } from '../../../src/console/notifications/notification.ts';
import { send } from '../../../src/console/notifications/send.ts';
import type { Destination, MailDestination } from '../../../src/console/notifications/settings.ts';
import { issue, makeCa } from '../../support/certificates.ts';
import { Receiver, verified, webhookSecret, type Received } from '../support/receiver.ts';

const ca = await makeCa('destinations');
const tls = await issue(ca, { cn: 'destination', server: ['127.0.0.1'] });

const hostile =
  '<!channel> <https://example.com|x> [x](https://example.com) *&* {{DATE(0)}} =?utf-8?q?x?=\r\nBcc: eve@example.com';
const notification: Notification = {
  id: notificationId(1),
  type: 'incident.started',
  atMs: Date.UTC(2026, 0, 1),
  title: hostile,
  text: `größer ${hostile}`,
  path: '#/plans/deploy/r1',
  data: { incident: 'abc' },
};
const link = 'https://console.example.com/#/plans/deploy/r1';

const sendTo = (destination: Destination, proxy?: string, signal = new AbortController().signal) =>
  send(destination, notification, { consoleUrl: 'https://console.example.com', proxy, signal });

const receiverWith = async (...options: Parameters<typeof Receiver.start>): Promise<Receiver> => {
  const receiver = await Receiver.start(...options);
  onTestFinished(() => receiver.close());
  return receiver;
};

const receivedAs = async (type: 'webhook' | 'slack' | 'teams', secret = webhookSecret): Promise<Received> => {
  const { url, received } = await receiverWith();
  expect(await sendTo({ type, url, secret, use_proxy: true })).toEqual({ isDelivered: true });
  expect(received).toHaveLength(1);
  return received[0] as Received;
};

describe('over HTTP', () => {
  test('a webhook is verified by the reference library, with each of its keys and no other', async () => {
    const [next, other] = [1, 2].map((byte) => `whsec_${Buffer.alloc(24, byte).toString('base64')}`);
    const received = await receivedAs('webhook', `${webhookSecret}\n${next}\n`);
    expect(verified(received)).toEqual({
      type: 'incident.started',
      timestamp: '2026-01-01T00:00:00.000Z',
      data: { incident: 'abc', title: hostile, text: notification.text, url: link },
    });
    expect(verified(received, next)).toEqual(verified(received));
    expect(() => verified(received, other)).toThrow(/signature/);
    expect(received.headers['webhook-id']).toBe(notification.id);
    expect(received.headers['user-agent']).toBe('futurestore-console');
  });

  test('Slack gets no markup but the link', async () => {
    const { body } = await receivedAs('slack');
    expect(body.match(/<.*?>/g)).toEqual([`<${link}|Open in the console>`]);
    expect(JSON.parse(body)).toMatchObject({
      mrkdwn: false,
      blocks: [
        { text: { type: 'plain_text' } },
        { text: { type: 'plain_text', text: expect.stringContaining('größer &lt;!channel') } },
        {},
      ],
    });
  });

  test('a chat that ignores blocks gets the text and the link, with markup and mentions as code', async () => {
    const { url, received } = await receiverWith();
    await send(
      { type: 'slack', url, use_proxy: false },
      {
        ...notification,
        title: 'deploy failed',
        text: 'On web-1.example.com: @all `@here` [x](y) www.example.com',
      },
      { consoleUrl: 'https://console.example.com', proxy: undefined, signal: new AbortController().signal },
    );
    expect(JSON.parse(received[0]?.body ?? '').text.split('\n')).toEqual([
      'deploy failed',
      "On web-1.example.com: `@all` `'@here'` `[x](y)` `www.example.com`",
      link,
    ]);
  });

  test.each([404, 410, 503])('only status 410 ends the retries (%i)', async (status) => {
    const receiver = await receiverWith();
    receiver.answer = (response) => response.writeHead(status).end();
    expect(await sendTo({ type: 'slack', url: receiver.url, use_proxy: false })).toMatchObject({
      isDelivered: false,
      isFinal: status === 410,
    });
  });

  test('Teams gets a card without Markdown or functions', async () => {
    const { body } = await receivedAs('teams');
    const run = {
      type: 'RichTextBlock',
      inlines: [{ type: 'TextRun', text: expect.stringContaining('[x](') }],
    };
    expect(JSON.parse(body)).toMatchObject({
      type: 'message',
      attachments: [
        {
          contentType: 'application/vnd.microsoft.card.adaptive',
          content: {
            type: 'AdaptiveCard',
            body: [run, run],
            actions: [{ type: 'Action.OpenUrl', url: link }],
          },
        },
      ],
    });
    expect(body).not.toContain('{{');
  });

  test('a redirect is a failure, and no failure quotes the address or the response', async () => {
    const [receiver, elsewhere] = [await receiverWith(), await receiverWith()];
    const destination = { type: 'slack', url: `${receiver.url}/hunter2`, use_proxy: false } as const;
    receiver.answer = (response) =>
      response.writeHead(307, { location: `${elsewhere.url}/hunter2` }).end('hunter2');
    const redirected = await sendTo(destination);
    expect(redirected).toMatchObject({
      isDelivered: false,
      problem: expect.stringContaining('307: redirects'),
    });
    expect(elsewhere.received).toEqual([]);
    receiver.answer = (response) => response.writeHead(429, { 'retry-after': '30' }).end('hunter2');
    const limited = await sendTo(destination);
    expect(limited).toMatchObject({ isDelivered: false, retryAfterMs: 30_000 });
    receiver.answer = (response) => response.destroy();
    const dropped = await sendTo(destination);
    expect(dropped.isDelivered).toBe(false);
    expect(JSON.stringify([redirected, limited, dropped])).not.toContain('hunter2');
  });

  test('an attempt ends when the console stops', async () => {
    const receiver = await receiverWith();
    const stop = new AbortController();
    receiver.answer = () => stop.abort();
    const attempt = await sendTo(
      { type: 'teams', url: receiver.url, use_proxy: false },
      undefined,
      stop.signal,
    );
    expect(attempt).toMatchObject({ isDelivered: false, problem: expect.stringContaining('aborted') });
  });

  test('the certificate is checked, and the proxy is used unless the destination says otherwise', async () => {
    const { url, received } = await receiverWith(tls);
    const tunnels: unknown[] = [];
    const proxy = createServer().on('connect', (request, socket) => {
      tunnels.push(request.url);
      socket.write('HTTP/1.1 200 OK\r\n\r\n');
      pipeline(socket, connect(Number(new URL(url).port), '127.0.0.1'), socket, () => undefined);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    expect((await sendTo({ type: 'slack', url, use_proxy: false }, address)).isDelivered).toBe(false);
    await sendTo({ type: 'slack', url, ca: ca.cert, use_proxy: false }, address);
    expect([received.length, tunnels]).toEqual([1, []]);
    await sendTo({ type: 'slack', url, ca: ca.cert, use_proxy: true }, address);
    expect([received.length, tunnels]).toEqual([2, [new URL(url).host]]);
  });
});

describe('mail', () => {
  const refusal = (responseCode: number, message: string): Error =>
    Object.assign(new Error(message), { responseCode });

  const serverWith = async (options: SMTPServerOptions = {}) => {
    const mails: { readonly to: string[]; readonly isSecure: boolean; readonly raw: string }[] = [];
    const server = new SMTPServer({
      cert: tls.cert,
      key: tls.key,
      disableReverseLookup: true,
      onAuth: ({ username, password }, _, done) =>
        password === 'right' ? done(null, { user: username }) : done(refusal(535, `${password} is wrong`)),
      onRcptTo: ({ address }, _, done) => {
        const code = Number(/^\d+/.exec(address)?.[0] ?? 0);
        done(code === 0 ? undefined : refusal(code, 'no'));
      },
      onData: (stream, { envelope, secure }, accept) =>
        void text(stream).then((raw) => {
          mails.push({ to: envelope.rcptTo.map(({ address }) => address), isSecure: secure, raw });
          accept();
        }),
      ...options,
    });
    server.on('error', () => undefined);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => server.close());
    const destination: MailDestination = {
      type: 'mail',
      server: { host: '127.0.0.1', port: (server.server.address() as AddressInfo).port },
      tls: options.secure === true ? 'implicit' : 'starttls',
      ca: ca.cert,
      user: 'console',
      password: 'right',
      from: 'futurestore@example.com',
      to: ['ops@example.com'],
    };
    return { mails, destination };
  };

  test.each([{ secure: false }, { secure: true }])(
    'arrives over TLS, with no header from its text (%o)',
    async (options) => {
      const { mails, destination } = await serverWith(options);
      expect(await sendTo(destination)).toEqual({ isDelivered: true });
      expect(mails).toMatchObject([{ to: ['ops@example.com'], isSecure: true }]);
      const [head = '', ...body] = mails[0]?.raw.split('\r\n\r\n') ?? [];
      const headers = head.replaceAll(/\r\n\s+/g, ' ').split('\r\n');
      expect(headers).toContain(`Message-ID: <${notification.id}@futurestore.invalid>`);
      expect(headers).toContain('Content-Type: text/plain; charset=utf-8');
      expect(headers).toContainEqual(
        expect.stringMatching(/^Subject: \[Futurestore\] <!channel>.* = \?utf-8.*\\r\\nBcc/),
      );
      expect(headers.filter((line) => /^bcc/i.test(line))).toEqual([]);
      expect(body.join('')).toContain(link);
    },
  );

  test('is not sent without TLS or to an unknown certificate, unless the settings say so', async () => {
    const plain = await serverWith({
      disabledCommands: ['STARTTLS'],
      allowInsecureAuth: true,
      authOptional: true,
    });
    expect(await sendTo(plain.destination)).toMatchObject({
      isDelivered: false,
      problem: expect.stringContaining('TLS'),
    });
    const unknown = await serverWith();
    expect(await sendTo({ ...unknown.destination, ca: undefined })).toMatchObject({
      isDelivered: false,
      problem: expect.stringContaining('certificate'),
    });
    expect([plain.mails, unknown.mails]).toEqual([[], []]);
    await sendTo({ ...plain.destination, tls: 'none', user: undefined });
    expect(plain.mails).toHaveLength(1);
  });

  test('a refused login does not show the password', async () => {
    const { destination } = await serverWith();
    expect(await sendTo({ ...destination, password: 'hunter2' })).toEqual({
      isDelivered: false,
      problem: 'the mail server refused the login: check user and password (SMTP status 535)',
    });
  });

  test.each([
    [550, '5.7.30 Basic authentication is not supported for Client Submission', 'a relay or a connector'],
    [535, '5.7.139 Authentication unsuccessful, basic authentication is disabled', 'a relay or a connector'],
    [
      535,
      '5.7.139 Authentication unsuccessful, the user credentials were incorrect',
      'check user and password',
    ],
  ])('explains the refusal %i %s', async (status, message, advice) => {
    const { destination } = await serverWith({ onAuth: (_, __, done) => done(refusal(status, message)) });
    expect((await sendTo(destination)).problem).toContain(advice);
  });

  test.each([
    ['c1.example.net', 'console.example.com', 'c1.example.net'],
    ['c1', 'console.example.com:7480', 'console.example.com'],
    ['localhost.localdomain', '192.0.2.1', 'example.org'],
    ['c1', '[::1]', 'example.org'],
  ])('the machine %s with the console %s greets as %s', (machine, host, name) => {
    expect(greetingOf({ from: 'a@example.org' }, `https://${host}`, machine)).toBe(name);
  });

  test('an attempt ends when the console stops, or does not start', async () => {
    const stop = new AbortController();
    const { destination } = await serverWith({
      onData: (stream) => void text(stream).then(() => stop.abort()),
    });
    expect((await sendTo(destination, undefined, stop.signal)).isDelivered).toBe(false);
    expect((await sendTo(destination, undefined, stop.signal)).isDelivered).toBe(false);
  });

  test('is repeated only for the deferred recipients, while they are in the settings', async () => {
    const { destination, mails } = await serverWith({
      onRcptTo: ({ address }, _, done) =>
        done(address.startsWith('Grey') && mails.length === 0 ? refusal(451, 'later') : undefined),
    });
    const served = ['ops@example.com'];
    const to = [...served, 'Grey@Bücher.Example'];
    expect(await sendTo({ ...destination, to })).toMatchObject({ isDelivered: false, served });
    const options = {
      consoleUrl: 'https://console.example.com',
      proxy: undefined,
      signal: new AbortController().signal,
    };
    for (const recipients of [served, to])
      expect(await send({ ...destination, to: recipients }, notification, { ...options, served })).toEqual({
        isDelivered: true,
      });
    expect(mails.map((mail) => mail.to)).toEqual([served, ['Grey@bücher.example']]);
  });

  test('is no longer repeated for a deferred recipient that is then refused for good', async () => {
    const { destination } = await serverWith();
    const retry = (served: readonly string[], ...others: readonly string[]) =>
      send({ ...destination, to: [...served, ...others] }, notification, {
        consoleUrl: 'https://console.example.com',
        proxy: undefined,
        signal: new AbortController().signal,
        served,
      });
    expect(await retry(['ops@example.com'], '550@example.com', '451@example.com')).toEqual({
      isDelivered: false,
      problem: 'the mail server refused 550@example.com (550), 451@example.com (451)',
      served: ['ops@example.com', '550@example.com'],
    });
    expect(await retry(['ops@example.com'], '550@example.com')).toMatchObject({ isDelivered: true });
    // If nobody has the message, the server's settings may be wrong, and may be corrected.
    expect(await retry([], '550@example.com')).toMatchObject({ isDelivered: false });
  });

  test('is repeated if a recipient was refused temporarily, but not if permanently', async () => {
    const { destination } = await serverWith();
    const to = (other: string) => sendTo({ ...destination, to: ['ops@example.com', other] });
    expect((await to('451@example.com')).isDelivered).toBe(false);
    expect(await to('550@example.com')).toEqual({
      isDelivered: true,
      problem: 'the mail server refused 550@example.com (550)',
    });
  });
});
