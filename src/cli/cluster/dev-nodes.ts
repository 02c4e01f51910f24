/** The demo nodes of `futurestore dev --nodes`: their certificates, policy, relay profiles and example plans. */
import { appendFileSync, cpSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isSeq } from 'yaml';
import { readText } from '../daemons/server-files.ts';
import { editableYaml } from '../command/editable-yaml.ts';
import { issueAgentCertificate } from './cluster-directory.ts';
import { adminProfileOf } from './cluster-files.ts';
import { shellWord } from '../command/output.ts';
import { ownCommand } from './dev-machine.ts';

const puppetModule = fileURLToPath(new URL('../../../puppet', import.meta.url));
const puppetPackagesBin = '/opt/puppetlabs/bin';

export interface DemoNode {
  readonly name: string;
  readonly logFile: string;
  /** The arguments of `futurestore` that run its relay. */
  readonly args: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** For a web node, the program whose `agent` command stands in for Puppet's. */
  readonly agent: string | undefined;
}

export interface Demo {
  readonly nodes: readonly DemoNode[];
  readonly plan: string;
  /** The plan that console users can start. */
  readonly publishedPlan: string;
  /** Undefined if Puppet is not installed. */
  readonly puppetPlan: string | undefined;
}

export interface DemoOptions {
  /** The cluster's directory. */
  readonly directory: string;
  readonly count: number;
  /** A directory with a short path: a socket's path may have only 107 bytes. */
  readonly sockets: string;
  readonly searchPath: string;
  readonly nowMs: number;
}

const namesOf = (count: number): readonly string[] => [
  'demo-db',
  ...Array.from({ length: count - 1 }, (_, index) => `demo-web${index + 1}`),
];

/** Edits the policy file so that these nodes may read the values of demo-db, which the default policy denies. Comments are kept. */
const allowReadingTheDatabase = (file: string, names: readonly string[]): void => {
  const document = editableYaml(readText(file, 'the policy'));
  const bindings = document.get('bindings');
  // Leave an invalid file alone: the servers report its problems when they start.
  if (document.errors.length > 0 || !isSeq(bindings)) return;
  const bindingsJson = JSON.stringify(bindings);
  const missing = names
    .map((principal) => ({ realm: 'agents', principal, policies: ['demo'] }))
    .filter((binding) => !bindingsJson.includes(JSON.stringify(binding)));
  if (missing.length === 0) return;
  const inline = (value: object): unknown => document.createNode(value, { flow: true });
  if (!document.hasIn(['policies', 'demo'])) {
    const rule = inline({ allow: ['get', 'await', 'subscribe'], on: 'nodes/demo-db/out/**' });
    document.setIn(['policies', 'demo'], document.createNode([rule]));
  }
  for (const binding of missing) bindings.add(inline(binding));
  writeFileSync(file, document.toString({ lineWidth: 0 }));
};

const writeWrapperScript = (file: string, before: readonly string[], after: readonly string[] = []): void => {
  const words = [...before.map(shellWord), '"$@"', ...after.map(shellWord)];
  writeFileSync(file, `#!/bin/sh\nexec ${words.join(' ')}\n`, { mode: 0o755 });
};

/** Each node's Puppet has its own directories, and never reads or writes those of this machine. */
const writePuppetWrapper = (puppet: string, name: string, home: string): string => {
  const file = join(home, 'puppet');
  const directories = ['conf', 'code', 'var', 'log', 'run', 'public', 'ssl'].flatMap((kind) => [
    `--${kind}dir`,
    join(home, `puppet-${kind}`),
  ]);
  writeWrapperScript(file, [puppet], [...directories, '--certname', name]);
  return file;
};

/** Passes `agent` to the stand-in, and other commands to Puppet if it is installed. */
const writeAgentWrapper = (home: string, standIn: readonly string[], puppet = 'false'): string => {
  const file = join(home, 'agent');
  const script = `[ "$1" != agent ] || exec ${standIn.map(shellWord).join(' ')}\nexec ${shellWord(puppet)} "$@"`;
  writeFileSync(file, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return file;
};

export const prepareDemo = async (options: DemoOptions): Promise<Demo> => {
  const { directory, sockets, searchPath, nowMs } = options;
  const names = namesOf(options.count);
  allowReadingTheDatabase(join(directory, 'policy.yaml'), names.slice(1));
  const root = join(directory, 'demo');
  // Plans and classes that the user has edited stay as they are.
  cpSync(join(puppetModule, 'examples', 'demo'), root, { recursive: true, force: false });
  const [bin, modulepath] = [join(root, 'bin'), join(root, 'modules')];
  rmSync(join(modulepath, 'futurestore'), { force: true });
  symlinkSync(puppetModule, join(modulepath, 'futurestore'));
  mkdirSync(bin, { recursive: true });
  writeWrapperScript(join(bin, 'futurestore'), ownCommand());
  const puppet = [...searchPath.split(delimiter), puppetPackagesBin]
    .map((place) => join(place, 'puppet'))
    .find((file) => file.startsWith('/') && existsSync(file));

  const prepareNode = async (name: string): Promise<DemoNode> => {
    const home = join(root, name);
    mkdirSync(home, { recursive: true });
    // The profile of an earlier start has its own `orders`.
    rmSync(join(directory, 'agents', `${name}.yaml`), { force: true });
    const { profile } = await issueAgentCertificate({ directory, name, reissue: true, nowMs });
    // No reboots, restarts or tasks such as patching: every node is this machine.
    const ownPuppet = puppet && writePuppetWrapper(puppet, name, home);
    const standIn = ['sh', join(root, 'agent.sh'), name, home, adminProfileOf(directory)];
    const agent = name === names[0] ? undefined : writeAgentWrapper(home, standIn, ownPuppet);
    const orders = {
      take: [
        'command',
        'file',
        ...(ownPuppet === undefined ? [] : ['apply']),
        ...(agent === undefined ? [] : ['agent']),
      ],
      puppet: agent ?? ownPuppet,
      modulepath: ownPuppet && modulepath,
    };
    appendFileSync(profile, `orders: ${JSON.stringify(orders)}\n`);
    const socket = join(sockets, `${name}.sock`);
    return {
      name,
      agent,
      logFile: join(home, 'relay.log'),
      args: ['relay', '--profile', profile, '--socket', socket, '--state', join(home, 'relay')],
      variables: {
        PATH: [bin, searchPath].join(delimiter),
        FUTURESTORE_SOCKET: socket,
        FACTER_demo_home: home,
      },
    };
  };
  return {
    nodes: await Promise.all(names.map(prepareNode)),
    plan: join(root, 'demo.yaml'),
    publishedPlan: join(root, 'deploy.yaml'),
    puppetPlan: puppet === undefined ? undefined : join(root, 'demo-puppet.yaml'),
  };
};
