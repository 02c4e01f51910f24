/** One Puppet node with Debian's concat module and a server, for tests that apply many small resources at once. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { eventually, ProcessCluster } from './process-cluster.ts';
import { PuppetAgents, puppetVersion, type Application } from './puppet-agents.ts';

const debianModules = '/usr/share/puppet/modules';
export const hasConcat = Boolean(puppetVersion) && existsSync(join(debianModules, 'concat'));
if (!hasConcat) console.warn("SKIPPED: needs Debian's puppet-agent and puppet-module-puppetlabs-concat");

export const errorOf = (output: string, resource: string): string =>
  output.split('\n').find((line) => line.startsWith('Error: ') && line.includes(`${resource}]: `)) ?? '';

/** Create it inside `describe`. Each test gets an empty directory, which manifests know as `$d`. */
export class CatalogNode {
  cluster!: ProcessCluster;
  agents!: PuppetAgents;
  admin!: Client;
  #directory = '';

  constructor() {
    beforeAll(async () => {
      this.cluster = await ProcessCluster.create({ servers: 1 });
      this.cluster.startServer(1);
      await this.cluster.ready();
      this.agents = new PuppetAgents(this.cluster);
      symlinkSync(join(debianModules, 'concat'), join(this.agents.modules, 'concat'));
      // Only its type aliases: its facts take seconds.
      mkdirSync(join(this.agents.modules, 'stdlib'));
      symlinkSync(join(debianModules, 'stdlib', 'types'), join(this.agents.modules, 'stdlib', 'types'));
      await this.agents.add('a');
      this.admin = await this.cluster.connect();
    });
    beforeEach(() => {
      this.#directory = mkdtempSync(this.agents.path('a', 'work', 'test'));
    });
    afterAll(async () => {
      await this.agents?.close();
      await this.cluster?.close();
    });
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  read(name: string): string | undefined {
    return existsSync(this.path(name)) ? readFileSync(this.path(name), 'utf8') : undefined;
  }

  /** The contents of the files that exist. */
  files(...names: string[]): Record<string, string | undefined> {
    return Object.fromEntries(names.map((name) => [name, this.read(name)]));
  }

  write(name: string, content: string): void {
    writeFileSync(this.path(name), content);
  }

  /** Below `shared/`. */
  async publish(values: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, value] of Object.entries(values))
      await this.admin.resolve(`shared/${name}`, value, { supersede: true });
  }

  /** In the manifest, `await('x')` awaits `shared/x`. */
  manifest(body: string): string {
    return `$d = '${this.#directory}'
      Exec { provider => shell }
      function await($name, $options = {}) { Deferred('futurestore::await', ["shared/$name", $options]) }
      ${body}`;
  }

  apply(body: string, ...args: string[]): Application {
    return this.agents.apply('a', this.manifest(body), { args: ['--verbose', ...args] });
  }

  /** Loads Ruby code into Puppet before the module. */
  applyWith(ruby: string, body: string, ...args: string[]): Application {
    this.write('preload.rb', `require 'puppet'\n${ruby}`);
    const env = { RUBYOPT: `${process.env['RUBYOPT']} -r${this.path('preload.rb')}` };
    return this.agents.apply('a', this.manifest(body), { args, env });
  }

  /** Until the run has nothing left to do but wait, for this key below `shared/` among others. */
  async waitsFor(application: Application, name: string): Promise<void> {
    const said = new RegExp(`nothing else is left to do, waiting for .*shared/${name}`);
    const ended = application.ended.then(({ output }) => {
      throw new Error(`it did not wait: ${output}`);
    });
    await Promise.race([
      eventually('it waits', () => Promise.resolve(said.test(application.output()))),
      ended,
    ]);
  }
}
