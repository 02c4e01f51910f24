/** `npm run example -- NAME` runs real services on this machine, with a real cluster. All but the default example also run Puppet. */
import { performance } from 'node:perf_hooks';
import { puppetVersion } from '../../test/support/puppet-agents.ts';
import { LiveTable } from './live-table.ts';
import { patch } from './patch.ts';
import { hasProgram } from './programs.ts';
import { release } from './release.ts';
import { rollingEtcd } from './rolling-etcd.ts';
import { rollingWeb } from './rolling-web.ts';
import { runExample } from './run-example.ts';
import { examples } from './scenarios.ts';
import { shop } from './shop.ts';

const all = [rollingWeb, shop, ...examples, release, rollingEtcd, patch];

const usage = (): string =>
  `npm run example -- NAME\n${all.map(({ name, title }) => `  ${name.padEnd(13)} ${title}`).join('\n')}\n`;

const main = async (): Promise<number> => {
  const [name = rollingWeb.name] = process.argv.slice(2);
  const example = all.find((one) => one.name === name);
  if (example === undefined) {
    process.stderr.write(usage());
    return 2;
  }
  const missing = example.programs.filter((program) => !hasProgram(program));
  const usesPuppet = example !== rollingWeb;
  if (usesPuppet && !puppetVersion) missing.unshift('puppet');
  if (missing.length > 0) {
    process.stderr.write(`this example needs programs that are not installed: ${missing.join(', ')}\n`);
    return 1;
  }
  const lacking = 'missing' in example ? example.missing() : undefined;
  if (lacking !== undefined) {
    process.stderr.write(`this example needs ${lacking}\n`);
    return 1;
  }
  console.log(usesPuppet ? `${example.title} (Puppet ${puppetVersion})` : example.title);
  const startMs = performance.now();
  if (!('agents' in example)) {
    console.log(`\n${await example.run('inherit')}`);
    if (process.argv.length <= 2) console.log(`\nAll examples: ${usage().trimEnd()}`);
    return 0;
  }
  const table = new LiveTable(
    process.stdout,
    example.agents.map((agent) => agent.name),
  );
  const result = await runExample(example, table);
  console.log(result.said);
  console.log(
    `${((performance.now() - startMs) / 1000).toFixed(1)} s including cluster startup, with one Puppet run per node`,
  );
  return result.worked ? 0 : 1;
};

process.exitCode = await main();
