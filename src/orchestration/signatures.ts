/** The parameters and options of the methods of `Orchestration`, for programs that no compiler has checked. */
import { is } from '../client/index.ts';
import type { Check, Fields } from '../client/index.ts';
import { isObject } from '../lib/values/index.ts';
import type {
  CheckRequest,
  EventsRequest,
  PublishRequest,
  ScheduleRequest,
  StartPublishedRequest,
  StartRequest,
} from './operations/index.ts';

const { string, stringOrStrings, flag, trueOrFalse, optionalString, optionalNumber } = is;
const { optional, nullable, record, optionalOptions } = is;

/** The options of a request whose plan is a separate argument. */
const optionsOf = <Request>(fields: Fields<Omit<Request, 'plan'>>): Check => optionalOptions(fields);

function isJson(value: unknown): boolean {
  try {
    JSON.stringify(value);
    return true;
  } catch {
    return false;
  }
}

const address = record({ plan: string, run: string }, "the result of start, a run id, or a plan's name");
const run = is.either((value) => (typeof value === 'string' ? is.anything : address));
const parameters = optional(is.when('an object of JSON values', (value) => isObject(value) && isJson(value)));
const confirm = nullable(is.function);
const confirmation = optionalOptions({ confirm });
const repeatable = { windowMs: optionalNumber, idempotencyKey: optionalString };

const begins = is.either((value) =>
  record({
    kind: string,
    ...(isObject(value) && value['kind'] === 'again' ? { calendar: string } : { atMs: is.number }),
  }),
);

const publishing = {
  plan: string,
  options: optionsOf<PublishRequest>({
    fixed: parameters,
    nodes: optional(is.arrayOf(string)),
    beside: trueOrFalse,
    commit: nullable(string),
    prune: trueOrFalse,
    force: flag,
    key: optional(is.options({ name: string, privateKey: string, validForMs: optionalNumber })),
    dryRun: trueOrFalse,
  }),
};

export const constructorSignature = {
  client: record({}, 'a client'),
  options: optionalOptions({
    plans: optional(record({ open: is.function }, 'the result of planDirectory or planTexts')),
    timeoutMs: optionalNumber,
    onNotice: optional(is.function),
  }),
};

export const orchestrationSignatures = {
  check: { plan: string, options: optionsOf<CheckRequest>({ parameters, compile: flag }) },
  start: {
    plan: string,
    options: optionsOf<StartRequest>({
      parameters,
      noop: trueOrFalse,
      beside: trueOrFalse,
      from: optionalString,
      skip: optional(is.arrayOf(string)),
      windowMs: optionalNumber,
    }),
  },
  publish: publishing,
  compare: publishing,
  listPublished: {},
  showPublished: { plan: string },
  withdraw: { plan: string },
  // Programs pass the options that they will start the plan with.
  previewPublished: { plan: string, options: optionalOptions({ parameters, noop: flag, ...repeatable }) },
  startPublished: {
    plan: string,
    options: optionsOf<StartPublishedRequest>({ parameters, noop: trueOrFalse, ...repeatable }),
  },
  status: { run },
  follow: { throws: { run, options: optionalOptions({ signal: is.signal }) } },
  list: { plan: optionalString },
  events: { options: optionalOptions<EventsRequest>({ after: optionalString, limit: optionalNumber }) },
  questions: { run },
  approve: { run, options: optionalOptions({ step: optionalString, question: optionalNumber }) },
  refuse: { run, options: optionalOptions({ step: optionalString, reason: optionalString }) },
  cancel: { run, options: optionalOptions({ reason: nullable(string) }) },
  resume: { run, options: optionalOptions({ ...repeatable, beside: trueOrFalse, confirm }) },
  rerun: { selectors: stringOrStrings, options: confirmation },
  startRerunWait: {
    options: is.options({
      from: stringOrStrings,
      consumers: optional(stringOrStrings),
      timeoutMs: optionalNumber,
    }),
  },
  output: { run, options: optionalOptions({ nodes: optional(stringOrStrings) }) },
  taskResults: { run, options: optionalOptions({ showSensitive: flag }) },
  selectNodes: { selectors: stringOrStrings },
  addSchedule: {
    request: is.options<ScheduleRequest>({
      name: string,
      plan: string,
      published: trueOrFalse,
      beside: trueOrFalse,
      parameters,
      begins,
      zone: string,
      windowMs: optionalNumber,
      noop: trueOrFalse,
      replace: trueOrFalse,
    }),
  },
  listSchedules: {},
  pauseSchedule: { name: string },
  resumeSchedule: { name: string },
  removeSchedule: { name: string },
  runSchedule: { name: string, options: confirmation },
  listTurns: { turn: optionalString },
  releaseTurn: { turn: string, node: string, options: is.options({ reason: string, force: flag }) },
};
