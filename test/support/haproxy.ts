import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { ProcessCluster } from './process-cluster.ts';

const guide = 'docs/guides/load-balancer.md';

/** The guide's configuration, with this cluster's addresses. HAProxy listens on loopback, and connects from the address `source`. */
export const haproxyConfiguration = (cluster: ProcessCluster, port: number, source: string): string => {
  const found = /```haproxy\n([^`]+)```/.exec(readFileSync(guide, 'utf8'))?.[1];
  assert(found !== undefined, `${guide} has no configuration of HAProxy`);
  const replacements = [
    ['bind :443', `bind 127.0.0.1:${port}`],
    ['balance roundrobin', `balance roundrobin\n  source ${source}`],
    ...[1, 2, 3].map((id) => [
      `fs${id}.example.com:${7420 + id} port ${7440 + id}`,
      `${cluster.host(id)}:${cluster.port + id - 1} port ${cluster.port + 20 + id - 1}`,
    ]),
  ] as const;
  return replacements.reduce((text, [ours = '', theirs = '']) => {
    assert(text.split(ours).length === 2, `${guide} must have "${ours}" once`);
    return text.replace(ours, theirs);
  }, found);
};
