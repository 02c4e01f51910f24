/** The guide's HAProxy configuration follows the servers' names. A name server and three health ports on loopback stand in for the site. */
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../cli/support/command.ts';
import { balancerExample } from '../support/haproxy.ts';
import { hasPrograms } from '../support/requirements.ts';

const headerBytes = 12;

/** Answers every question with this IPv4 address, or with NXDOMAIN. */
const answerTo = (query: Buffer, address: string | undefined): Buffer => {
  // The name is followed by its type and class.
  const question = query.subarray(headerBytes, query.indexOf(0, headerBytes) + 5);
  const header = [...query.subarray(0, 2), 0x81, address ? 0x80 : 0x83, 0, 1, 0, address ? 1 : 0, 0, 0, 0, 0];
  const record = address ? [0xc0, headerBytes, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, ...address.split('.')] : [];
  return Buffer.from([...header, ...question, ...record.map(Number)]);
};

test.skipIf(!hasPrograms('haproxy'))(
  'HAProxy finds a server whose name appears later, follows it, and keeps it while DNS fails',
  async () => {
    let address: string | undefined;
    let failedLookups = 0;
    const names = createSocket('udp4', (query, { port }) => {
      if (address === undefined) failedLookups += 1;
      names.send(answerTo(query, address), port, '127.0.0.1');
    });
    await once(names.bind(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void names.close());

    /** The address that got the latest health check. */
    let checked: string | undefined;
    let port = 0;
    for (const host of ['127.0.0.2', '127.0.0.3']) {
      const server = createServer((socket) => {
        checked = host;
        socket.on('error', () => undefined).once('data', () => socket.end('HTTP/1.0 200 OK\r\n\r\n'));
      });
      await once(server.listen(port, host), 'listening');
      onTestFinished(() => void server.close());
      ({ port } = server.address() as AddressInfo);
    }

    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const file = join(directory.path, 'haproxy.cfg');
    const configuration = balancerExample('haproxy', [
      ['bind :443', `bind unix@${directory.path}/agents`],
      ['parse-resolv-conf', `nameserver test 127.0.0.1:${names.address().port}`],
      // libc would ask this machine's name servers.
      ['init-addr libc,', 'init-addr '],
      ...[1, 2, 3].map((id) => [`port 744${id}`, `port ${port}`]),
    ]);
    writeFileSync(file, configuration);
    const balancer = spawn('haproxy', ['-db', '-f', file], { stdio: ['ignore', 'ignore', 'pipe'] });
    onTestFinished(() => void balancer.kill('SIGKILL'));
    let log = '';
    balancer.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));

    await expect.poll(() => failedLookups > 0 || log).toBe(true);
    for (address of ['127.0.0.2', '127.0.0.3']) await expect.poll(() => checked).toBe(address);

    address = undefined;
    log = '';
    // Longer than the 30 s for which HAProxy keeps an address by default.
    const untilMs = performance.now() + 40_000;
    await expect.poll(() => performance.now() > untilMs, { interval: 1000 }).toBe(true);
    expect(log).not.toContain('maintenance');
    checked = undefined;
    await expect.poll(() => checked).toBe('127.0.0.3');
  },
);
