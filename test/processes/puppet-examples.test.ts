import { Writable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { LiveTable } from '../../puppet/examples/live-table.ts';
import { hasProgram } from '../../puppet/examples/programs.ts';
import { release, runRelease } from '../../puppet/examples/release.ts';
import { patch } from '../../puppet/examples/patch.ts';
import { rollingEtcd } from '../../puppet/examples/rolling-etcd.ts';
import { runExample } from '../../puppet/examples/run-example.ts';
import { examples } from '../../puppet/examples/scenarios.ts';
import { puppetVersion } from '../support/puppet-agents.ts';
import { isLong, onlyInLongRuns } from '../support/length.ts';

const runs = ({
  name,
  programs,
}: {
  readonly name: string;
  readonly programs: readonly string[];
}): boolean => {
  const missing = [
    ...(puppetVersion ? [] : ['puppet']),
    ...programs.filter((program) => !hasProgram(program)),
  ];
  if (missing.length > 0) console.warn(`SKIPPED: the example ${name} needs ${missing.join(', ')}`);
  return missing.length === 0;
};
const possible = new Set([...examples, release, rollingEtcd, patch].filter(runs).map(({ name }) => name));

/** To its end; gives what was shown. */
const shown = async (name: string): Promise<string> => {
  const example = examples.find((one) => one.name === name);
  if (example === undefined) throw new Error(`there is no example ${name}`);
  let text = '';
  const output = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      text += chunk.toString();
      done();
    },
  });
  const result = await runExample(
    example,
    new LiveTable(
      output,
      example.agents.map((agent) => agent.name),
    ),
  );
  expect(result.worked, `${text}\n${result.said}`).toBe(true);
  return `${text}${result.said}`;
};

describe('Puppet agents that need each other are done in one run each', () => {
  test.skipIf(!possible.has('etcd'))('a real etcd of three, and a fourth member that joins it', async () => {
    const text = await shown('etcd');
    expect(text).toContain('four etcd members are running');
    expect(text).toContain('etcd1 changed, etcd2 changed, etcd3 changed, etcd4 changed');
  });

  test.skipIf(!possible.has('kubernetes') || !possible.has('database'))(
    'workers that join by a token, a database and its web tier that wait for each other',
    async () => {
      const [kubernetes, database] = await Promise.all([shown('kubernetes'), shown('database')]);
      expect(kubernetes).toContain('worker1 and worker2 joined the cluster');
      expect(database).toContain('42 rows for web1; 42 rows for web2');
    },
  );
});

/** They apply about ten catalogs one after the other. */
const planTimeoutMs = 900_000;

describe.concurrent('Plans change real services', () => {
  test.skipIf(!possible.has('release'))(
    'a shop is built at once, and a bad version is taken back while no request fails',
    async ({ skip }) => {
      skip(!isLong, onlyInLongRuns);
      const said = await runRelease({ web: 2, versions: ['1', '3'], output: 'ignore' });
      expect(said).toContain('no request failed. The home page is now: The shop, version 1');
    },
    planTimeoutMs,
  );

  test.skipIf(!possible.has('rolling-etcd'))(
    'an etcd gets a new setting one member at a time, and a bad one only on the first',
    async ({ skip }) => {
      skip(!isLong, onlyInLongRuns);
      expect(await rollingEtcd.run('ignore')).toContain('A majority was always available');
    },
    planTimeoutMs,
  );

  test.skipIf(!possible.has('patch'))(
    'an etcd is updated one member at a time while no write fails, and a broken update stays on the first',
    async () => {
      expect(await patch.run('ignore')).toContain('none failed');
    },
    planTimeoutMs,
  );
});
