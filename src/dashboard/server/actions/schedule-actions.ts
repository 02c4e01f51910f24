/** The actions on a schedule: which ones a viewer is offered, and how they are performed. */
import { createHash } from 'node:crypto';
import {
  findSchedule,
  pauseSchedule,
  removeSchedule,
  runSchedule,
  type OperationContext,
} from '../../../orchestration/operations/index.ts';
import { jsonText } from '../../../orchestration/plans/model/index.ts';
import { planRunKey, scheduleKey, stateKeyOfSchedule } from '../../../protocol/keys/index.ts';
import type { KnownSchedule } from '../../../orchestration/schedules/index.ts';
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import type { Action, ActionRequest } from '../../models/index.ts';
import { rethrowWithMessages } from './plan-actions.ts';
import type { Rights } from './rights.ts';

/** Lets "Run now" detect that the schedule has changed since the dialog showed it. */
const checksumOf = ({ schedule }: KnownSchedule): string =>
  createHash('sha256').update(jsonText(schedule)).digest('hex');

/** The schedule's parameters and files. They are shown in full, because "Run now" uses the viewer's permissions. */
const contentOf = ({ schedule: { parameters, files, noop } }: KnownSchedule): readonly string[] => [
  ...(noop ? ['noop'] : []),
  ...Object.entries(parameters).map(([name, value]) => `${name}=${jsonText(value)}`),
  ...Object.values(files).map(({ file, text }) => `${file}:\n${text}`),
];

/**
 * The buttons that the viewer may use. A button's dialog shows the confirmation text (`question`), what would run (`work`), and the
 * equivalent command line, which `command` formats. `isFinal` means that the action cannot be undone.
 */
export const scheduleOffers = (
  storedSchedule: KnownSchedule,
  rights: Rights,
  command: (...words: readonly string[]) => string,
): readonly Action[] => {
  const { name: schedule, state, principal } = storedSchedule;
  const { plan, published } = storedSchedule.schedule;
  const key = scheduleKey(schedule);
  const verb = state.isPaused ? 'resume' : 'pause';
  const pauseOrResume: Action = {
    request: { name: `${verb}-schedule`, schedule },
    label: state.isPaused ? 'Resume' : 'Pause',
    question: state.isPaused
      ? `${schedule} starts ${plan} again from its next time. Times that passed while it was paused are skipped.`
      : `${schedule} starts no runs until it is resumed. A run in progress continues.`,
    command: command('schedule', verb, schedule),
    isFinal: false,
  };
  const run: Action = {
    request: { name: 'run-schedule', schedule, checksum: checksumOf(storedSchedule) },
    label: 'Run now',
    question: published
      ? `This requests a run of the published plan ${plan} in your name.`
      : `This starts ${plan} with your permissions. ${principalDisplayName(principal)} wrote it:`,
    work: contentOf(storedSchedule),
    command: command('schedule', 'run', schedule),
    isFinal: false,
  };
  const remove: Action = {
    request: { name: 'remove-schedule', schedule },
    label: 'Remove',
    question: `${schedule} starts no more runs. A run in progress continues.`,
    command: command('schedule', 'remove', schedule),
    isFinal: true,
  };
  const mayRequestPublishedPlan = published === true && rights.mayStart?.(plan) === true;
  const mayRun = mayRequestPublishedPlan || rights.may('resolve', planRunKey(plan, '*'));
  const offers: Action[] = [];
  if (rights.may('resolve', stateKeyOfSchedule(key))) offers.push(pauseOrResume);
  if (mayRun) offers.push(run);
  if (rights.may('delete', key)) offers.push(remove);
  return offers;
};

const perform = async (
  context: OperationContext,
  request: Extract<ActionRequest, { schedule: string }>,
): Promise<string> => {
  const { schedule } = request;
  if (request.name === 'run-schedule') {
    const checkUnchanged = async (): Promise<void> => {
      if (checksumOf(await findSchedule(context, schedule)) !== request.checksum)
        throw new Error(`${schedule} has changed since this dialog was opened: review it again.`);
    };
    // Check before `runSchedule` reads the schedule, and again just before the run starts.
    await checkUnchanged();
    return `Started run ${(await runSchedule(context, schedule, checkUnchanged)).run}.`;
  }
  if (request.name === 'remove-schedule') {
    await removeSchedule(context, schedule);
    return `${schedule} was removed.`;
  }
  const isPaused = request.name === 'pause-schedule';
  await pauseSchedule(context, schedule, isPaused);
  return `${schedule} was ${isPaused ? 'paused' : 'resumed'}.`;
};

/** Performs the action, and returns the message for the viewer. A refusal is rethrown as 'Nothing was done: …'. */
export const scheduleAction: typeof perform = (context, request) =>
  perform(context, request).catch(rethrowWithMessages(/* custom messages */ {}));
