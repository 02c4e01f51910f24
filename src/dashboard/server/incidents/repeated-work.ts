/** Decides whether one ad hoc run repeats the work of another. Their plans' names cannot tell: every command runs as the plan `command`. */
import type { Step } from '../../../orchestration/plans/model/index.ts';
import { canonicalJson } from '../../../protocol/scopes/index.ts';

type Work = Step['work'];

/** Omits signatures and the contents of files, so that a corrected script, task or upload repeats the one that failed. */
const essenceOf = (work: Work): object => {
  switch (work.kind) {
    case 'command':
      return { command: work.command, runAs: work.runAs, envVars: work.envVars };
    case 'script':
      return {
        name: work.label ?? work.name,
        arguments: work.arguments,
        runAs: work.runAs,
        envVars: work.envVars,
      };
    case 'task':
      return { name: work.name, parameters: work.parameters, runAs: work.runAs };
    case 'file':
      return { action: work.action, source: work.source, destination: work.destination };
    case 'apply':
      return work.sections.map((section) => (section.kind === 'class' ? section.name : ''));
    case 'agent':
      return work.tags.toSorted();
    case 'restart':
      return { service: work.service };
    case 'reruns':
      return { producers: work.producers, consumers: work.consumers };
    case 'for_each':
      return { plan: work.plan };
    case 'reboot':
    case 'update':
    case 'approve':
      return {};
    default:
      return work satisfies never;
  }
};

const idCache = new WeakMap<Work, string>();

/** Equal for work that repeats other work. */
export const workId = (work: Work): string => {
  const id = idCache.get(work) ?? `${work.kind} ${canonicalJson(essenceOf(work))}`;
  idCache.set(work, id);
  return id;
};

const fullAgentRun: Work = { kind: 'agent', tags: [] };

/** The ids of all work that repeats this. A full Puppet run includes one with tags. */
export const idsRepeating = (work: Work): readonly string[] =>
  work.kind === 'agent' ? [workId(work), workId(fullAgentRun)] : [workId(work)];
