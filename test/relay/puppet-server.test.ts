/** What a real Puppet server does not do on request. `test/processes/served-tasks.test.ts` has a real one. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PuppetServer } from '../../src/relay/orders/puppet-server.ts';
import type { PuppetSettings } from '../../src/relay/orders/puppet-settings.ts';
import { temporaryDirectory } from '../cli/support/command.ts';
import { issue, makeCa } from '../support/certificates.ts';

test('an answer that breaks off is an error', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const ca = await makeCa('Puppet CA');
  const own = await issue(ca, { cn: 'puppet', server: ['127.0.0.1'] });
  const server = createServer(own, (_, response) => {
    response.writeHead(200, { 'content-length': 1000 });
    response.write('{"meta', () => response.socket?.end());
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory.path, name), text);
    return join(directory.path, name);
  };
  const settings = {
    server: '127.0.0.1',
    serverport: String((server.address() as AddressInfo).port),
    server_list: '',
    environment: 'production',
    hostcert: file('cert', own.cert),
    hostprivkey: file('key', own.key),
    localcacert: file('ca', ca.cert),
  } as PuppetSettings;
  await expect(new PuppetServer(settings).task('shop', new AbortController().signal)).rejects.toThrow(
    'its answer has broken off',
  );
});
