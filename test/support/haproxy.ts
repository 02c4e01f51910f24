import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { ProcessCluster } from './process-cluster.ts';

const guide = 'docs/guides/load-balancer.md';

/** The guide's configuration for a program, in which each of these texts, which it must have once, is replaced. */
export const balancerExample = (
  program: 'haproxy' | 'nginx',
  replacements: readonly (readonly string[])[],
): string => {
  const found = new RegExp('```' + program + '\n([^`]+)```').exec(readFileSync(guide, 'utf8'))?.[1];
  assert(found !== undefined, `${guide} has no configuration of ${program}`);
  return replacements.reduce((text, [ours = '', theirs = '']) => {
    assert(text.split(ours).length === 2, `${guide} must have "${ours}" once`);
    return text.replace(ours, theirs);
  }, found);
};

/** The guide's configuration, with this cluster's addresses. HAProxy listens on loopback, and connects from the address `source`. */
export const haproxyConfiguration = (cluster: ProcessCluster, port: number, source: string): string =>
  balancerExample('haproxy', [
    ['bind :443', `bind 127.0.0.1:${port}`],
    ['balance roundrobin', `balance roundrobin\n  source ${source}`],
    // The servers have addresses here, so no name server is asked.
    ['parse-resolv-conf', `nameserver unused 127.0.0.1:${port}`],
    ...[1, 2, 3].map((id) => [
      `fs${id}.example.com:${7420 + id} port ${7440 + id}`,
      `${cluster.host(id)}:${cluster.port + id - 1} port ${cluster.port + 20 + id - 1}`,
    ]),
  ]);
