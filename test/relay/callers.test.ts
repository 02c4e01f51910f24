/** How the relay finds the process at the other end of a connection. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { constants, readFileSync, symlinkSync } from 'node:fs';
import { createServer, request as httpRequest } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import process from 'node:process';
import { expect, onTestFinished, test, vi } from 'vitest';
import { peerProcessOf } from '../../src/relay/http/callers.ts';
import { temporaryDirectory } from '../cli/support/command.ts';
import { hasProcFor } from '../support/requirements.ts';

const isBlocking = ({ socket }: IncomingMessage): boolean => {
  const { _handle: handle } = socket as unknown as { readonly _handle: { readonly fd: number } };
  const [, flags = ''] =
    /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${handle.fd}`, 'utf8')) ?? [];
  return (Number.parseInt(flags, 8) & constants.O_NONBLOCK) === 0;
};

test.skipIf(!hasProcFor("a relay's callers")).for([
  ['perl', '-e', 'print $^X'],
  ['python3', '-c', 'import sys; print(sys.executable)'],
] as const)('%s finds it, and the connection stays non-blocking', async ([program, ...where], { skip }) => {
  const found = spawnSync(program, where, { encoding: 'utf8' });
  skip(found.status !== 0, `this machine has no ${program}`);
  const directory = temporaryDirectory();
  symlinkSync(found.stdout.trim(), join(directory.path, program));
  const socketPath = join(directory.path, 'socket');
  const server = createServer().listen(socketPath);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
    directory.remove();
  });
  await once(server, 'listening');
  httpRequest({ socketPath, agent: false })
    .on('error', () => undefined)
    .end();
  const [request] = (await once(server, 'request')) as [IncomingMessage];
  vi.stubEnv('PATH', directory.path);
  expect(await peerProcessOf(request)).toMatchObject({ pid: process.pid });
  expect(isBlocking(request)).toBe(false);
});
