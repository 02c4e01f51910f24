import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { bundledNode } from '../../bench/systems/bundled-node.ts';

test('the benchmark announces its download, and gives up on a silent registry', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-download-'));
  const registry = createServer((socket) => socket.resume().on('error', () => undefined));
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    registry.close();
    rmSync(directory, { recursive: true });
  });
  vi.stubEnv('npm_config_registry', `http://127.0.0.1:${(registry.address() as AddressInfo).port}`);
  vi.stubEnv('NPM_CONFIG_REGISTRY', undefined);
  vi.stubEnv('npm_config_noproxy', '127.0.0.1');
  vi.stubEnv('npm_config_cache', directory);
  vi.spyOn(process, 'cwd').mockReturnValue(directory);
  const log = vi.spyOn(console, 'log').mockReturnValue();
  await expect(bundledNode()).rejects.toThrow('within 15 s');
  expect(log).toHaveBeenCalledWith(expect.stringContaining('Downloading Node.js'));
});
