/** Runs the reruns job only while the settings turn it on, because that job keeps every node's inputs in memory. */
import { rerunSettingsKey } from '../../../protocol/keys/index.ts';
import { readRerunSettings } from '../../reruns/index.ts';
import type { JobRunner } from '../runtime/job-runner.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { RerunsJob } from './reruns-job.ts';
import { rerunsOffJob } from './reruns-off-job.ts';
import type { ReportSummary } from './summary.ts';

type StartJob = (name: string, create: (context: JobContext) => Job) => JobRunner;

export const startReruns = (
  startJob: StartJob,
  reportSummary: ReportSummary,
): Pick<JobRunner, 'deliver' | 'stop'> => {
  let reruns: JobRunner | undefined;
  const settingsJob = startJob('rerun settings', ({ logger }) => ({
    patterns: [rerunSettingsKey],
    changed: (changes, caughtUp) => {
      const last = changes.at(-1);
      const hasNoSettings = caughtUp && reruns === undefined;
      if (last === undefined && !hasNoSettings) return;
      const settings = readRerunSettings(last && futureAfter(last)?.value);
      if (!settings.ok)
        logger.warn({}, `reruns are off, because ${rerunSettingsKey} is invalid: ${settings.problem}`);
      reruns?.stop();
      const isOn = settings.ok && settings.value.mode !== 'off';
      if (!isOn) reportSummary(undefined);
      reruns = isOn
        ? startJob('reruns', (context) => new RerunsJob(context, reportSummary))
        : startJob('reruns off', rerunsOffJob);
    },
  }));
  return {
    deliver: (events) => {
      settingsJob.deliver(events);
      reruns?.deliver(events);
    },
    stop: () => {
      settingsJob.stop();
      reruns?.stop();
    },
  };
};
