/** Short plans for the nodes a to d, written step by step. */
import { compilePlan, type CompiledPlan } from '../../../../../src/orchestration/plans/language/index.ts';
import { planProblemText } from '../../../../../src/orchestration/plans/model/index.ts';

export const step = (name: string, targets: string, ...more: readonly string[]): string =>
  [`name: ${name}`, 'command: work', `targets: [${targets}]`, ...more].join(', ');

export const approval = (name: string, ...more: readonly string[]): string =>
  [`name: ${name}`, 'approve: Continue?', ...more].join(', ');

/** The first step is on line 3. */
export const planText = (lockstep: boolean | undefined, ...steps: readonly string[]): string =>
  [
    lockstep === undefined ? '' : `lockstep: ${lockstep}`,
    'steps:',
    ...steps.map((keywords) => `  - { ${keywords} }`),
  ].join('\n');

/** `subPlans` are by name. */
export const compiled = (main: string, subPlans: Readonly<Record<string, string>> = {}): CompiledPlan =>
  compilePlan(
    { read: (name) => ({ file: `${name}.yaml`, content: Buffer.from(subPlans[name] ?? main) }) },
    'main',
    { parameters: {}, nodes: ['a', 'b', 'c', 'd'].map((name) => ({ name })) },
  );

export const accepted = (...files: Parameters<typeof compiled>): Extract<CompiledPlan, { ok: true }> => {
  const result = compiled(...files);
  if (!result.ok) throw new Error(result.problems.map(planProblemText).join('\n'));
  return result;
};
