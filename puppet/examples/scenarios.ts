/** Defines the examples: each one's agents, and a check that their services work together. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

export interface ExampleAgent {
  readonly name: string;
  /** In the example's folder. */
  readonly manifest: string;
}

/** The folders and ports of the agents of a running example. */
export interface Places {
  readonly work: (agent: string, file: string) => string;
  readonly address: (agent: string) => string;
  readonly port: (agent: string) => number;
}

export interface Example {
  readonly name: string;
  readonly title: string;
  readonly agents: readonly ExampleAgent[];
  /** Programs that the example needs. */
  readonly programs: readonly string[];
  /** Says what works, or throws. */
  readonly check: (places: Places) => string;
}

const curl = (...args: readonly string[]): string =>
  execFileSync('curl', ['-sS', '--max-time', '5', ...args], { encoding: 'utf8' }).trim();

const expectation = (holds: boolean, otherwise: string): void => {
  if (!holds) throw new Error(otherwise);
};

const joined = ({ work }: Places): string => {
  const nodes = readFileSync(work('cp1', 'nodes'), 'utf8').trim().split('\n').toSorted();
  expectation(nodes.join() === 'worker1,worker2', `expected both workers to join, got: ${nodes.join(', ')}`);
  return `${nodes.join(' and ')} joined the cluster`;
};

const pages = ({ address, port }: Places): string => {
  const texts = ['web1', 'web2'].map((name) => curl(`http://${address(name)}:${port(name)}/`));
  texts.forEach((text, at) => expectation(text === `42 rows for web${at + 1}`, `unexpected page: ${text}`));
  return `the web servers serve data from the database: ${texts.join('; ')}`;
};

const members = ({ port, work }: Places): string => {
  const endpoint = `http://127.0.0.1:${port('etcd4')}`;
  const env = { ...process.env, ETCDCTL_API: '3' };
  const run = (...args: readonly string[]): string =>
    execFileSync('etcdctl', ['--endpoints', endpoint, ...args], { encoding: 'utf8', env }).trim();
  const started = run('member', 'list')
    .split('\n')
    .filter((line) => line.includes('started'));
  expectation(
    started.length === 4,
    `etcd has ${started.length} started members: see ${work('etcd4', 'etcd.log')}`,
  );
  run('put', 'from', 'futures');
  expectation(
    run('get', 'from', '--print-value-only') === 'futures',
    'etcd did not return the value that was written',
  );
  return 'four etcd members are running, and the fourth served a put and a get';
};

export const examples: readonly Example[] = [
  {
    name: 'kubernetes',
    title: 'a control plane publishes a join token and the hash of its key; two workers wait, and join',
    agents: [
      { name: 'worker1', manifest: 'worker.pp' },
      { name: 'worker2', manifest: 'worker.pp' },
      { name: 'cp1', manifest: 'control-plane.pp' },
    ],
    programs: ['python3', 'openssl', 'curl'],
    check: joined,
  },
  {
    name: 'database',
    title: "a database waits for its web servers' addresses, and they wait for its address and password",
    agents: [
      { name: 'db1', manifest: 'database.pp' },
      { name: 'web1', manifest: 'web.pp' },
      { name: 'web2', manifest: 'web.pp' },
    ],
    programs: ['python3', 'openssl', 'curl'],
    check: pages,
  },
  {
    name: 'etcd',
    title: "three etcd members wait for each other's peer URLs, and the first one adds a fourth",
    agents: [
      { name: 'etcd1', manifest: 'member.pp' },
      { name: 'etcd2', manifest: 'member.pp' },
      { name: 'etcd3', manifest: 'member.pp' },
      { name: 'etcd4', manifest: 'fourth.pp' },
    ],
    programs: ['etcd', 'etcdctl', 'curl'],
    check: members,
  },
];
