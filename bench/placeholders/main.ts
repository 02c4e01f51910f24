/**
 * npm run bench -- placeholders: how long Puppet takes to apply a large compiled catalog, with placeholders and with literal values.
 * Nothing needs a change, so no other work hides their cost. `--against MODULE` also applies the literal values with another version
 * of the module.
 */
import { existsSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { ProcessCluster } from '../../test/support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../../test/support/puppet-agents.ts';
import { describeMachine, machineText } from '../machine.ts';
import { median } from '../statistics.ts';

const resources = 5_000;
const placeholders = 50;
const spacing = resources / placeholders;
const node = 'web1';

interface Seconds {
  readonly elapsed: number;
  readonly cpu: number;
}

interface Variant {
  readonly name: string;
  readonly args: readonly string[];
  readonly samples: Seconds[];
}

const compile = async (agents: PuppetAgents, name: string, host: string): Promise<Variant> => {
  const manifest = `${resources}.each |$index| {
    $host = if $index % ${spacing} == 0 { ${host} } else { "host\${index}" }
    file { "${agents.path(node, 'work')}/\${index}": content => "server \${host}" }
  }`;
  const catalog = agents.path(node, `${name}.json`);
  renameSync(await agents.compile(node, manifest), catalog);
  return { name, args: ['--catalog', catalog], samples: [] };
};

const apply = async (agents: PuppetAgents, { name, args }: Variant): Promise<Seconds> => {
  const env = { RUBYOPT: `${process.env['RUBYOPT'] ?? ''} -r./bench/placeholders/timing` };
  const startMs = performance.now();
  const { output } = await agents.apply(node, '', { args: [...args, '--no-report'], env }).ended;
  const elapsed = (performance.now() - startMs) / 1000;
  if (!output.includes('Applied catalog') || output.includes('/Stage[main]'))
    throw new Error(`${name}: the run failed or changed a file:\n${output.slice(-2_000)}`);
  return { elapsed, cpu: Number(/CPU seconds: (\S+)/.exec(output)?.[1]) };
};

const percent = (ratio: number): string => `${ratio < 1 ? '' : '+'}${((ratio - 1) * 100).toFixed(1)}%`;

/** Runs are compared within their round, because a machine's speed drifts. */
const cell = (variant: Variant, base: Variant, clock: keyof Seconds): string => {
  const times = variant.samples.map((sample) => sample[clock]);
  const text = `${median(times).toFixed(2)} s`;
  if (variant === base) return text;
  const ratios = times.map((time, round) => time / (base.samples[round]?.[clock] ?? NaN));
  return `${text}, ${percent(median(ratios))} (${percent(Math.min(...ratios))} to ${percent(Math.max(...ratios))})`;
};

const measure = async (rounds: number, against: string | undefined): Promise<void> => {
  const cluster = await ProcessCluster.create({ servers: 1 });
  const agents = new PuppetAgents(cluster);
  try {
    cluster.startServer(1);
    await cluster.ready();
    await agents.add(node);
    const admin = await cluster.connect();
    for (let index = 0; index < resources; index += 1) {
      writeFileSync(agents.path(node, 'work', `${index}`), `server host${index}`);
      if (index % spacing === 0) await admin.resolve(`shared/hosts/${index}`, `host${index}`);
    }
    const literal = await compile(agents, 'Literal values', '"host${index}"');
    const variants = [
      literal,
      await compile(agents, 'Placeholders', 'futurestore::placeholder("shared/hosts/${index}")'),
    ];
    if (against !== undefined) {
      mkdirSync(cluster.path('other'));
      symlinkSync(resolve(against), cluster.path('other', 'futurestore'));
      const args = [...literal.args, '--modulepath', cluster.path('other')];
      variants.push({ name: 'Literal values, other module', args, samples: [] });
    }
    // The first run has no state files to read.
    await apply(agents, literal);
    for (let round = 0; round < rounds; round += 1) {
      for (const variant of round % 2 === 0 ? variants : variants.toReversed()) {
        const seconds = await apply(agents, variant);
        variant.samples.push(seconds);
        console.error(`round ${round + 1}, ${variant.name}: ${seconds.cpu.toFixed(2)} s of CPU time`);
      }
    }
    console.log(`Puppet ${puppetVersion}, ${machineText(describeMachine())}`);
    console.log(
      `${resources} resources, ${placeholders} placeholders. Medians and ranges of ${rounds} rounds:\n`,
    );
    console.log('| Catalog | Time | CPU time |\n| --- | --- | --- |');
    for (const one of variants)
      console.log(`| ${one.name} | ${cell(one, literal, 'elapsed')} | ${cell(one, literal, 'cpu')} |`);
  } finally {
    await agents.close();
    await cluster.close();
  }
};

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '10' }, against: { type: 'string' } },
});
if (!/^[1-9]\d*$/.test(values.rounds)) {
  console.error(`--rounds must be a positive whole number, not "${values.rounds}"`);
  process.exitCode = 2;
} else if (!puppetVersion) {
  console.error('this benchmark needs the Debian package puppet-agent: install it');
  process.exitCode = 2;
} else if (values.against !== undefined && !existsSync(resolve(values.against, 'lib/puppet_x/futurestore'))) {
  console.error(`${values.against} is not the Puppet module: pass the directory "puppet" of another clone`);
  process.exitCode = 2;
} else await measure(Number(values.rounds), values.against);
