/** Describes work for people. */
import { ruleText } from '../approvals/rule.ts';
import { transferText } from './file-work.ts';
import { jsonText } from '../parameters/parameter-values.ts';
import { nodeNamesText } from '../nodes/node-names.ts';
import type { RerunWaitWork, Step } from '../plan.ts';
import type { CatalogSection, ClassSection, ProgramSettings, Work } from './work.ts';

const sectionText = (section: ClassSection | CatalogSection, isDetailed: boolean): string =>
  section.kind === 'catalog' ? 'a signed catalog' : withParameters(section, isDetailed);

const withParameters = (
  { name: title, parameters: given }: Pick<ClassSection, 'name' | 'parameters'>,
  isDetailed: boolean,
): string => {
  const parameters = Object.entries(given);
  if (!isDetailed || parameters.length === 0) return title;
  return `${title} with ${parameters.map(([name, value]) => `${name}: ${jsonText(value)}`).join(', ')}`;
};

const inEnvironment = ({ environment }: { readonly environment?: string }): string =>
  environment === undefined ? '' : ` in ${environment}`;

const settingsText = ({ runAs, envVars = {} }: ProgramSettings, isDetailed: boolean): string => {
  const variables = isDetailed
    ? Object.entries(envVars).map(([name, value]) => `${name}=${jsonText(value)}`)
    : [];
  const parts = [...(runAs === undefined ? [] : [`as ${runAs}`]), ...variables];
  return parts.length === 0 ? '' : ` (${parts.join(', ')})`;
};

const rerunWaitText = ({ producers, consumers }: RerunWaitWork): string =>
  `wait until ${consumers === undefined ? 'all consumers' : nodeNamesText(new Set(consumers))} ${consumers?.length === 1 ? 'has' : 'have'} applied the state of ${nodeNamesText(new Set(producers))}`;

/** A noun phrase, because "started" or "succeeded" follows a title. */
export const rerunWaitTitle = ({ producers, consumers }: RerunWaitWork): string =>
  `the wait for ${consumers === undefined ? 'all consumers' : nodeNamesText(new Set(consumers))} to catch up with ${nodeNamesText(new Set(producers))}`;

/** With `isDetailed`, includes all parameters, as an approver needs them. */
export const workText = (work: Step['work'] | Work, isDetailed = false): string => {
  switch (work.kind) {
    case 'apply':
      return `apply ${work.sections.map((section) => sectionText(section, isDetailed)).join(isDetailed ? '; ' : ', ')}${inEnvironment(work)}`;
    case 'agent': {
      const tags = work.tags.length === 0 ? '' : ` with the tags ${work.tags.join(', ')}`;
      return `run the agent${inEnvironment(work)}${tags}`;
    }
    case 'restart':
      return `restart ${work.service ?? 'the relay'}`;
    case 'reboot':
      return `reboot${work.ifRequired === true ? ' if updates require it' : ''}`;
    case 'update':
      return 'update the relay';
    case 'command':
      return `run ${work.command}${settingsText(work, isDetailed)}`;
    case 'script':
      return `run ${work.label ?? [work.name, ...work.arguments].join(' ')}${settingsText(work, isDetailed)}`;
    case 'task':
      return `run the task ${withParameters(work, isDetailed)}${settingsText(work, isDetailed)}`;
    case 'file':
      return transferText(work);
    case 'reruns':
      return rerunWaitText(work);
    case 'for_each':
      return `run the plan ${work.plan} for each node`;
    case 'approve':
      return `ask: ${work.text}${work.rule === undefined ? '' : ` (${ruleText(work.rule)})`}`;
    default:
      return work satisfies never;
  }
};

/** Describes the step's work, reboot and check. */
export const stepText = ({ work, reboot, check, noop }: Step): string => {
  const restarted = reboot === undefined ? '' : `; then ${workText(reboot, true)}`;
  const checked = check === undefined ? '' : `; then check: ${workText(check.work, true)}`;
  return `${noop ? 'only report what would change: ' : ''}${workText(work, true)}${restarted}${checked}`;
};
