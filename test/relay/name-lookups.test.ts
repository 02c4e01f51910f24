import dns from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Site, eventually } from './support/site.ts';

test('while the name server is silent, a relay and clients have one lookup in progress, however often they dial', async () => {
  const site = await Site.start();
  const spies = [
    vi.spyOn(dns, 'lookup').mockImplementation(() => undefined),
    vi.spyOn(dns.promises, 'lookup').mockImplementation(() => new Promise(() => undefined)),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
    return site.close();
  });
  const lookups = (): number => spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
  const endpoints = ['wss://silent.invalid:7421'];

  await site.relay({ makeClient: (options) => site.connect({ ...options, endpoints }) });
  await eventually('the relay dials', () => lookups() > 0);
  for (let count = 0; count < 3; count += 1)
    await expect(site.connect({ endpoints }).clock({ timeoutMs: 50 })).rejects.toThrow(
      'could not be reached',
    );
  expect(lookups()).toBe(1);
});
