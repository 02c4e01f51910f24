/** Proves plans that are written in a test, for four nodes and a few tasks. */
import { knownTaskOf } from '../../../../../src/orchestration/plans/records/index.ts';
import { provePlan, type PlanProof } from '../../../../../src/orchestration/plans/analysis/index.ts';
import type { ParameterValue } from '../../../../../src/orchestration/plans/model/index.ts';
import type { PlanSources } from '../../../../../src/orchestration/plans/language/index.ts';

const sum = 'a'.repeat(64);

/** In YAML. */
export const word = String.raw`'Pattern[/\A[0-9a-z][0-9a-z._-]*\z/]'`;

const metadata: Readonly<Record<string, object>> = {
  'shop::typed': { parameters: { port: { type: 'Integer' } } },
  'shop::login': { parameters: { password: { type: 'String', sensitive: true } } },
};

const sourcesOf = (plans: Readonly<Record<string, string>>): PlanSources => ({
  read: (name) => {
    const text = plans[name];
    return text === undefined ? undefined : { file: `${name}.yaml`, content: Buffer.from(text) };
  },
  script: (name) => ({ name, sum }),
  task: (name) => {
    const [module = '', task = 'init'] = name.split('::');
    return knownTaskOf(name, {
      files: [`${task}.sh`],
      metadata: JSON.stringify(metadata[name] ?? {}),
      sums: { [`${module}/tasks/${task}.sh`]: sum },
    });
  },
});

export interface Options {
  readonly fixed?: Readonly<Record<string, ParameterValue>>;
  readonly allowed?: readonly string[];
  readonly subPlans?: Readonly<Record<string, string>>;
}

/** `problems` is empty if there is a proof. */
export const proved = (
  text: string,
  { fixed = {}, allowed, subPlans }: Options = {},
): { readonly proof?: PlanProof; readonly problems: string } => {
  const nodes = ['web1', 'web2', 'db1', 'db2'].map((name) => ({ name }));
  const result = provePlan(sourcesOf({ ...subPlans, p: text }), 'p', { fixed, allowed, nodes });
  return result.ok
    ? { proof: result.proof, problems: '' }
    : {
        problems: result.problems.map(({ file, line, message }) => `${file}:${line}: ${message}`).join('\n'),
      };
};
