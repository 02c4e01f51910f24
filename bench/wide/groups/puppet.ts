/** The whole process of `puppet apply`, with its relay. The files exist already, so no other work hides the cost of futures. */
import assert from 'node:assert/strict';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { resolveOperation } from '../../../src/client/index.ts';
import { puppetVersion } from '../../../test/support/puppet-agents.ts';
import { node, startRelay } from '../node-relay.ts';
import { range, type Group } from '../site.ts';

/** Of `--detailed-exitcodes`. */
const [unchanged, changed] = [0, 2];

export const group: Group = {
  missing: puppetVersion ? undefined : "Debian's puppet-agent",
  run: async (site) => {
    await using relay = await startRelay(site);
    const { agents } = relay;
    const count = 100 * site.scale;
    await site.write(range(count).map((index) => resolveOperation(`shared/hosts/${index}`, `host${index}`)));
    for (const index of range(count)) writeFileSync(agents.path(node, 'work', `${index}`), `host${index}`);
    mkdirSync(site.path('modules'));
    symlinkSync(join(site.build, 'puppet'), site.path('modules/futurestore'));

    const apply = async (resource: string, wanted: number): Promise<void> => {
      const manifest = `${count}.each |$index| { ${resource} }`;
      const { pid, ended } = agents.apply(node, manifest, { args: ['--modulepath', site.path('modules')] });
      using _ = site.meter.follow(pid);
      const { code, output } = await ended;
      assert.equal(code, wanted, output.slice(-2000));
    };
    const files = (content: string) => (): Promise<void> =>
      apply(`file { "${agents.path(node, 'work')}/\${index}": content => ${content} }`, unchanged);
    const key = '"shared/hosts/${index}"';
    const published = `futurestore_value { "nodes/${node}/out/\${index}": value => 'value' }`;

    // The first run has no state files to read.
    await apply('', unchanged);
    await site.measure('100 files with literal values', files('"host${index}"'));
    await site.measure('100 awaits', files(`Deferred('futurestore::await', [${key}])`));
    await site.measure('100 placeholders', files(`futurestore::placeholder(${key})`));
    await site.measure('100 lookups', files(`futurestore::lookup(${key})`));
    await site.measure('100 published values, new', () => apply(published, changed));
    await site.measure('100 published values, unchanged', () => apply(published, unchanged));
  },
};
