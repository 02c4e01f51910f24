import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

test('a server with threads serves and stops while nobody reads its log', async () => {
  const cluster = await ProcessCluster.create({ servers: 1, settings: { gateway: { workers: 2 } } });
  // Its standard output is a socket, as under systemd.
  const server = spawn(process.execPath, [command, 'server', '--config', cluster.configuration(1)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(server, 'exit');
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await exited;
    await cluster.close();
  });
  await run(['cert', 'web1', '--dir', cluster.path()]);
  await cluster.ready();
  const admin = await cluster.connect();
  let log = '';
  server.stdout.setEncoding('utf8').on('data', (text: string) => (log += text));

  const connections = 80;
  /** Causes more log lines than the socket holds. */
  const fillLog = async (): Promise<void> => {
    server.stdout.pause();
    for (let number = 0; number < connections; number += 1) {
      const agent = await cluster.connect({ profile: cluster.path('agents', 'web1.yaml') });
      await agent.clock();
      // The lines of audited requests have no rate limit.
      for (let request = 0; request < 5; request += 1) await admin.rebalance();
      await agent.close();
    }
  };
  await fillLog();
  await admin.resolve('shared/key', 'value');
  expect(await cluster.metric(1, 'futurestore_log_lines_dropped_total')).toBe(0);

  server.stdout.resume();
  const messages = (): readonly string[] =>
    log
      .split('\n')
      .slice(0, -1)
      .map((line) => (JSON.parse(line) as { readonly msg: string }).msg);
  await eventually(
    'the buffered lines arrive',
    async () => messages().filter((text) => text === 'an agent connected').length > connections,
  );

  await fillLog();
  await admin.close();
  server.kill('SIGTERM');
  const closed = once(server, 'close');
  expect(await exited).toEqual([0, null]);
  server.stdout.resume();
  await closed;
  expect(messages(), 'the socket was full').not.toContain('stopped');
});
