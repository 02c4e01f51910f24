/** The keywords of the plan language. `check/coverage.ts` must list each of them. */
import { settingNames } from '../model/index.ts';

export const planKeywords = ['description', 'parameters', 'timeout', 'lockstep', 'steps', 'publish'] as const;

const common = ['name', 'description', 'require', 'when', 'catch_errors'] as const;
const onTargets = [
  ...common,
  'targets',
  'wait_for_all',
  'always',
  'repeat_on_resume',
  'turn',
  'concurrency',
  'reboot',
  'check',
  'max_failures',
  'tries',
  'try_sleep',
  'timeout',
  'begin_within',
  'noop',
] as const;

/** By the kind of the step. */
export const stepKeywords = {
  apply: ['apply', 'parameters', ...onTargets],
  agent: ['agent', ...onTargets],
  restart: ['restart', ...onTargets],
  reboot: onTargets,
  command: ['command', ...settingNames, 'parallel', ...onTargets],
  script: ['script', 'arguments', ...settingNames, 'parallel', ...onTargets],
  task: ['task', 'parameters', 'run_as', 'parallel', ...onTargets],
  upload: ['upload', 'destination', 'replace', 'mode', 'owner', 'parallel', ...onTargets],
  download: ['download', 'destination', 'parallel', ...onTargets],
  plan: ['plan', 'parameters', 'noop', 'always', 'for_each', 'concurrency', 'max_failures', ...common],
  approve: ['approve', ...common],
  wait_for_reruns: ['wait_for_reruns', 'timeout', ...common],
} as const;

export type Keyword =
  (typeof planKeywords)[number] | (typeof stepKeywords)[keyof typeof stepKeywords][number];
