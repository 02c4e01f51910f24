/** Turns in many catalogs: the real Puppet and the real module in one Ruby process, on a simulated node (test/support/ruby/turns). */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import process from 'node:process';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { puppetVersion } from '../support/puppet-agents.ts';
import { seedOr, shortOrLong } from '../support/length.ts';

const modules = process.env['FORGE_MODULES'] ?? '/usr/share/puppet/modules';
const forge = { haproxy: '/etc/haproxy/haproxy.cfg', ntp: 'ntp.conf', memcached: '/etc/memcached.conf' };
const missing = Object.keys(forge).filter((name) => !existsSync(`${modules}/${name}`));

if (!puppetVersion)
  console.warn('SKIPPED: no turns in generated catalogs, because this machine lacks puppet');
else if (missing.length > 0)
  console.warn(
    `SKIPPED: no turns with Forge modules, because this machine lacks Debian's puppet-module-*-{${missing.join(',')}}`,
  );

const ruby = async <Result>(program: string, ...args: readonly string[]): Promise<Result> => {
  const { stdout } = await promisify(execFile)('ruby', [`test/support/ruby/turns/${program}.rb`, ...args]);
  return JSON.parse(stdout) as Result;
};

describe.skipIf(!puppetVersion)(`turns in catalogs of Puppet ${puppetVersion}`, () => {
  // Promise: puppet-guarded-restarts
  test('in random catalogs with random faults, no guarded service restarts outside its turn, and no restart is lost', async () => {
    const events = ['guarded restart', 'waited', 'kept', 'kept grant', 'started', 'interrupted'];
    const { failed, shortest, counts } = await ruby<{
      failed: string[];
      shortest: string | null;
      counts: Record<string, number>;
    }>('generated_catalogs', String(seedOr(60)), String(shortOrLong(25, 500)), ...events);
    expect(failed, shortest ?? '').toEqual([]);
    for (const event of events) expect(counts[event], event).toBeGreaterThan(0);
  });

  // Promise: puppet-guarded-restarts
  test.skipIf(missing.length > 0)(
    'one line guards the service of a Forge module, whichever of its resources changes',
    async () => {
      const results = await ruby<Record<string, { causes: string[]; violations: string[] }>>(
        'forge_modules',
        modules,
        ...Object.keys(forge),
      );
      for (const [name, file] of Object.entries(forge)) {
        expect(results[name]?.violations, name).toEqual([]);
        expect(results[name]?.causes.join(' '), name).toContain(file);
      }
    },
  );
});
