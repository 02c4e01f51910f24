/** Applies many cases in one Puppet run, in a sandbox, with a real server and relay. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, realpathSync, rmSync, unlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Client } from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/process-cluster.ts';
import type { PublicModules } from '../../support/public-modules.ts';
import { PuppetAgents, puppetVersion } from '../../support/puppet-agents.ts';
import { futureOf, isSecret, manifestOf, type Case, type Form, type Future } from './cases.ts';
import type { Recording, Timing, Trial } from './verdict.ts';

const here = resolve('test', 'processes', 'literal-oracle');
const namespaces = ['--mount', '--net', '--ipc', '--uts', '--pid', '--fork', '--kill-child'];
export const waitingMessage = 'nothing else is left to do, waiting for';

export const missingForOracle = (): string | undefined => {
  if (!puppetVersion) return 'puppet-agent';
  return spawnSync('unshare', [...namespaces, 'true']).status === 0
    ? undefined
    : 'the right to make namespaces';
};

const policy = `
realms:
  agents: { tls: { issuer: ca/agents.pem, identity: cn } }
policies:
  all: [{ allow: ['*'], on: '**' }, { allow: [acl.get] }]
bindings:
  - { realm: agents, principal: admin, policies: [all] }
  - { realm: agents, principal: node, policies: [all] }
`;

export interface Parameters {
  readonly cases: readonly Case[];
  /** Read-only parameters, those that the provider does not support, and those for which no value was found. */
  readonly untested: readonly string[];
}

export class Oracle {
  readonly admin: Client;
  readonly #cluster: ProcessCluster;
  readonly #agents: PuppetAgents;
  #trials = 0;

  private constructor(cluster: ProcessCluster, agents: PuppetAgents, admin: Client) {
    this.#cluster = cluster;
    this.#agents = agents;
    this.admin = admin;
  }

  static async start(modules: PublicModules): Promise<Oracle> {
    const cluster = await ProcessCluster.create({ servers: 1 });
    writeFileSync(cluster.path('policy.yaml'), policy);
    cluster.startServer(1);
    await cluster.ready();
    const agents = new PuppetAgents(cluster);
    unlinkSync(join(agents.modules, 'tested'));
    for (const [name, directory] of modules.found)
      cpSync(realpathSync(directory), join(agents.modules, name), { recursive: true });
    await agents.add('node', 'timeout: 5m\n');
    return new Oracle(cluster, agents, await cluster.connect());
  }

  parameters(): Promise<Parameters> {
    return this.#script('parameters.rb', this.#agents.modules);
  }

  /** `common`: Puppet code that the cases share. */
  withLiterals(common: string, cases: readonly Case[]): Promise<Recording> {
    return this.#apply(manifestOf(common, cases, new Map()), cases);
  }

  async withFutures(common: string, cases: readonly Case[], form: Form, timing: Timing): Promise<Trial> {
    this.#trials += 1;
    const futures = new Map<Case, Future>();
    for (const one of cases) {
      const future = futureOf(one, form, `trial${this.#trials}`);
      if (future !== undefined) futures.set(one, future);
    }
    const settle = (): Promise<unknown> =>
      Promise.all(
        [...futures.values()].map(({ key, value }) =>
          timing === 'rejected'
            ? this.admin.reject(key, { message: 'the producer failed' })
            : this.admin.resolve(key, typeof value === 'string' ? value : { json: value }, {
                sensitive: isSecret(form),
              }),
        ),
      );
    let settled = timing === 'present' ? settle() : undefined;
    await settled;
    const run = await this.#apply(manifestOf(common, cases, futures), cases, (line) => {
      if (line.includes(waitingMessage)) settled ??= settle();
    });
    await settled;
    return { form, timing, futures, run };
  }

  #apply(manifest: string, cases: readonly Case[], onLine?: (line: string) => void): Promise<Recording> {
    const [manifestFile, casesFile] = [this.#cluster.path('site.pp'), this.#cluster.path('cases.json')];
    writeFileSync(manifestFile, manifest);
    writeFileSync(casesFile, JSON.stringify(cases));
    const settings = {
      confdir: this.#agents.path('node', 'conf'),
      vardir: '/run/puppet-var',
      modulepath: this.#agents.modules,
      certname: 'node',
      color: 'false',
    };
    const args = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    const flags = ['--verbose', '--show_diff', '--trace', '--no-report'];
    return this.#script('recorder.rb', casesFile, ['apply', ...args, ...flags, manifestFile], onLine);
  }

  async #script<T>(
    name: string,
    input: string,
    args: readonly string[] = [],
    onLine?: (line: string) => void,
  ): Promise<T> {
    const result = this.#cluster.path('result.json');
    rmSync(result, { force: true });
    const sandbox = [...namespaces, join(here, 'sandbox.sh'), this.#cluster.path()];
    const child = spawn('unshare', [...sandbox, 'ruby', join(here, name), input, result, ...args]);
    const log: string[] = [];
    for (const stream of [child.stdout, child.stderr]) {
      createInterface(stream).on('line', (line) => {
        log.push(line);
        onLine?.(line);
      });
    }
    await once(child, 'close');
    if (!existsSync(result)) {
      const last = log.findLastIndex((line) => line.startsWith('Error: '));
      throw new Error(`the whole run aborted:\n${log.slice(Math.max(last, 0)).slice(0, 30).join('\n')}`);
    }
    return { ...(JSON.parse(readFileSync(result, 'utf8')) as T), log };
  }

  async close(): Promise<void> {
    await this.#agents.close();
    await this.#cluster.close();
  }
}
