/**
 * Formats the report that a user reads when publishing a plan. The proof is the result of analysing the plan: the most that a requester (a
 * user who starts it) can cause with any parameters, and which approvals cannot be bypassed.
 */
import { onOneLine } from '../../../../lib/text/index.ts';
import { jsonText } from '../../model/index.ts';
import type { PlanProof } from './prove.ts';

type ProvedStep = PlanProof['steps'][number];

const nodeNamesMax = 20;

const nodesText = (nodes: readonly string[]): string => {
  if (nodes.length === 0) return 'no node';
  const names = nodes.slice(0, nodeNamesMax).join(', ');
  const more = nodes.length - nodeNamesMax;
  return more > 0 ? `${names} and ${more} more` : names;
};

const stepNamesText = (steps: readonly ProvedStep[]): string => steps.map(({ name }) => name).join(', ');

const stepLines = ({ name, isApproval, work, nodes }: ProvedStep): readonly string[] => {
  const heading = isApproval ? name : `${name} on ${nodesText(nodes)}`;
  // `work` has one description for each alternative that the requester's parameters can select.
  const [first = '', ...others] = work;
  return [`  ${heading}: ${first}`, ...others.map((other) => `    or: ${other}`)];
};

const approvalLines = ({ steps }: PlanProof): readonly string[] => {
  const approvalSteps = steps.filter(({ isApproval }) => isApproval);
  if (approvalSteps.length === 0) return ['There is no approval: every request runs at once.'];
  const workSteps = steps.filter(({ isApproval }) => !isApproval);
  const lines: string[] = [];
  for (const { name } of approvalSteps) {
    const guarded = workSteps.filter(({ approvals }) => approvals.includes(name));
    if (guarded.length === 0) lines.push(`The approval ${name} guards no step.`);
    else lines.push(`No value or failure leads around the approval ${name} to: ${stepNamesText(guarded)}.`);
  }
  for (const { name, requesterMayAnswer } of approvalSteps)
    if (requesterMayAnswer) lines.push(`The requester may answer the approval ${name}.`);
  const unguarded = workSteps.filter(({ approvals }) => approvals.length === 0);
  if (unguarded.length > 0) lines.push(`These steps run without an approval: ${stepNamesText(unguarded)}.`);
  return lines;
};

const parameterLine = (parameter: PlanProof['parameters'][number]): string => {
  const { name, what: allowedValues, default: byDefault, isRequired, keywords } = parameter;
  const ifOmitted = byDefault === undefined ? 'optional' : `default ${jsonText(byDefault)}`;
  const use = keywords.length === 0 ? 'not used' : `used in ${keywords.join(', ')}`;
  const notes = isRequired ? use : `${ifOmitted}; ${use}`;
  return `  ${name}: ${allowedValues} (${notes})`;
};

/** Safe for a terminal. */
export const proofLines = (proof: PlanProof): readonly string[] => {
  const { nodes, steps, parameters, assumptions } = proof;
  return [
    `Nodes, at most: ${nodesText(nodes)}`,
    'Work:',
    ...steps.flatMap(stepLines),
    parameters.length === 0 ? 'The requester chooses no values.' : 'The requester chooses:',
    ...parameters.map(parameterLine),
    ...approvalLines(proof),
    'This assumes that:',
    ...assumptions.map((assumption) => `  ${assumption}`),
  ].map(onOneLine);
};
