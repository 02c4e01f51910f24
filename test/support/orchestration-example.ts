/** The example of docs/reference/orchestration.md, as a user would set it up. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ProcessCluster } from './process-cluster.ts';

const page = readFileSync('docs/reference/orchestration.md', 'utf8');

export const example = /^```js\n([^]*?)^```$/m.exec(page)?.[1] ?? '';

export const exampleLastLine = /The last one is `(.*?)`/.exec(page)?.[1] ?? '';

const plan = `
parameters:
  version: { type: String }
steps:
  - { name: database, apply: profile::database, targets: db1 }
  - { name: web, apply: profile::shop, parameters: { version: $version }, targets: web1 }
`;

/** Gives `project` the plan and the profile that the example names. The plan needs the nodes db1 and web1. */
export const prepareExample = (project: string, cluster: ProcessCluster): void => {
  mkdirSync(join(project, 'orchestration'), { recursive: true });
  writeFileSync(join(project, 'orchestration', 'release.yaml'), plan);
  symlinkSync(cluster.path(), join(project, '.futurestore'));
};
