/**
 * The commands get, await, list, watch and status.
 *
 * To start quickly, this file does not import the client library. So it recognises that library's errors by their shape, not their class.
 */
import type { Command } from 'commander';
import { withoutUnprintable } from '../../lib/text/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { ClusterStatus, Future } from '../../protocol/index.ts';
import { blockingOf, type Blocking, type BlockingOptions } from './await-blocking.ts';
import type { ClientOptions } from '../command/command-options.ts';
import {
  clientCommand,
  collectRepeated,
  failure,
  unavailableErrorFor,
  optionalDuration,
  patternHelp,
  timeoutOf,
  wholeNumber,
  withFuturesClient,
  writeJson,
} from '../command/command-options.ts';
import type { FuturesClient, CommandEnvironment } from '../command/environment.ts';
import { rejectionText, UsageError } from '../command/exit-codes.ts';
import {
  futureAsJson,
  futureHeadings,
  futureRow,
  Table,
  valueAsLine,
  writeStatus,
} from '../command/output.ts';
import { expectedServerVersion, isBehind } from '../command/version-order.ts';
import { watch, type WatchOptions } from './watch-command.ts';

/** Prints only the value, for use in `$(…)`. On a terminal a newline follows, so that the prompt begins a new line. */
const writeBareValue = (environment: CommandEnvironment, future: Future): void => {
  environment.stdout.write(future.value ?? new Uint8Array());
  if (environment.stdout.isTTY === true) environment.stdout.write('\n');
};

/** `get` and `await` reveal sensitive values, which `list` and `watch` hide. */
const revealedJson = (client: FuturesClient, future: Future): ReturnType<typeof futureAsJson> => ({
  ...futureAsJson(future, /* reveal */ true),
  ...(client.isFromCache?.(future) === true && { from: 'cache' }),
});

const writeLines = (environment: CommandEnvironment, futures: readonly Future[]): void => {
  for (const future of futures) environment.stdout.write(`${future.key}\t${valueAsLine(future)}\n`);
};

/** Explains why the keys have no value, for the end of a message. The late import saves a sixth of the command's CPU time. */
const missingValueSuffix = async (
  client: FuturesClient,
  keys: readonly string[],
  nowMs: number,
): Promise<string> => {
  const { explainMissingValue } = await import('./key-explanations.ts');
  const why = await explainMissingValue(client, keys, nowMs);
  return why === undefined ? '' : ` (${why})`;
};

/** A value that was sealed for other readers is ciphertext, and must not be printed as the value. */
const isReadable = ({ sealed }: Future): boolean => sealed?.problem === undefined;

const hasReadableValue = (future: Future): boolean => future.state === 'resolved' && isReadable(future);

const refuseSealed = async (futures: readonly Future[]): Promise<void> => {
  for (const { sealed } of futures)
    if (sealed?.problem !== undefined) throw await failure('SEALED', sealed.problem);
};

const refuseWithoutValue = async (
  client: FuturesClient,
  key: string,
  future: Future | undefined,
  nowMs: number,
): Promise<void> => {
  if (future === undefined)
    throw await failure(
      'NOT_FOUND',
      `there is no key ${key}: wait for it with futurestore await${await missingValueSuffix(client, [key], nowMs)}`,
    );
  switch (future.state) {
    case 'resolved':
      return;
    case 'pending':
      throw await failure(
        'NO_VALUE',
        `${key} is pending: wait for its value with futurestore await${await missingValueSuffix(client, [key], nowMs)}`,
      );
    case 'expired':
      throw await failure(
        'NO_VALUE',
        `the value of ${key} has expired: wait for a new one with futurestore await${await missingValueSuffix(client, [key], nowMs)}`,
      );
    case 'rejected':
      throw await failure(
        'FUTURE_REJECTED',
        future.rejection === undefined ? `${key} was rejected` : rejectionText(key, future.rejection),
      );
    default:
      return future.state satisfies never;
  }
};

interface GetOptions extends ClientOptions {
  readonly stale?: true;
}

type GetFormat = 'json_object' | 'json_array' | 'bare_value' | 'lines';

const formatFor = (keys: readonly string[], { json }: GetOptions): GetFormat => {
  if (json === true) return keys.length === 1 ? 'json_object' : 'json_array';
  return keys.length === 1 ? 'bare_value' : 'lines';
};

const get = async (
  environment: CommandEnvironment,
  keys: readonly string[],
  options: GetOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const request = { timeoutMs, ...(options.stale && { stale: true }) };
  const format = formatFor(keys, options);
  await withFuturesClient(environment, options, async (client) => {
    const requests = [...new Set(keys)].map(async (key) => ({ key, future: await client.get(key, request) }));
    const answers = await Promise.all(requests);
    const futures = answers.flatMap(({ future }) => future ?? []);
    // JSON and lines show whatever was found, even if the command then fails. A bare value is printed only on success.
    if (format === 'json_object')
      for (const future of futures) await writeJson(environment, revealedJson(client, future));
    if (format === 'json_array')
      await writeJson(
        environment,
        futures.map((future) => revealedJson(client, future)),
      );
    if (format === 'lines') writeLines(environment, futures.filter(hasReadableValue));
    for (const { key, future } of answers) await refuseWithoutValue(client, key, future, environment.now());
    await refuseSealed(futures);
    if (format === 'bare_value') for (const future of futures) writeBareValue(environment, future);
  });
};

interface AwaitOptions extends ClientOptions, BlockingOptions {
  readonly stale?: true;
  readonly any?: true;
  readonly failFast?: true;
  readonly atLeast?: string;
}

/** If the error reports a rejected future, prints that future like `get --json`. */
const writeRejection = async (environment: CommandEnvironment, error: unknown): Promise<void> => {
  if (!(error instanceof Error) || !('rejection' in error) || !('key' in error) || !('generation' in error))
    return;
  const { key, generation, rejection } = error;
  await writeJson(environment, { key, state: 'rejected', generation, rejection });
};

/** Explains a timeout: either the servers are unavailable, or the keys have no value. Other errors are returned unchanged. */
const explainTimeout = async (
  client: FuturesClient,
  error: unknown,
  keys: readonly string[],
  nowMs: number,
): Promise<unknown> => {
  if (!hasErrorCode(error, 'TIMED_OUT')) return error;
  const unavailable = await unavailableErrorFor(client, error);
  return (
    unavailable ?? failure('TIMED_OUT', `${error.message}${await missingValueSuffix(client, keys, nowMs)}`)
  );
};

/** If the error reports a rejected future, returns its key. */
const rejectedKey = (error: unknown): string | undefined =>
  hasErrorCode(error, 'FUTURE_REJECTED') && 'key' in error && typeof error.key === 'string'
    ? error.key
    : undefined;

/** Waits for one of the keys. Rejected keys are dropped, and the await fails when none remains. */
const awaitAny = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  keys: readonly string[],
  timeoutMs: number | undefined,
): Promise<readonly Future[]> => {
  const deadlineMs = timeoutMs === undefined ? undefined : environment.now() + timeoutMs;
  let remaining = keys;
  for (;;) {
    const timeout =
      deadlineMs === undefined ? {} : { timeoutMs: Math.max(1, deadlineMs - environment.now()) };
    try {
      return (await client.await({ anyOf: remaining.map((key) => [key]) }, timeout)).futures;
    } catch (error) {
      const rejected = rejectedKey(error);
      remaining = remaining.filter((key) => key !== rejected);
      if (rejected === undefined || remaining.length === 0) throw error;
    }
  }
};

/** Only patterns have this character. */
const isPattern = (text: string): boolean => text.includes('*');

/** Waits for a number of the keys, or of the keys that match a pattern. */
const awaitAtLeast = async (
  client: FuturesClient,
  keysOrPattern: readonly string[],
  atLeast: number,
  request: { readonly timeoutMs?: number; readonly blocking?: Blocking },
): Promise<readonly Future[]> => {
  const [first = ''] = keysOrPattern;
  if (isPattern(first)) return client.awaitMany(first, { ...request, atLeast });
  const complete = await client.awaitMany({ anyOf: keysOrPattern }, { ...request, atLeast });
  return complete.flatMap(({ futures }) => futures);
};

/** Parses --at-least, if it is given, and checks that it fits the other arguments. */
const atLeastOf = (keys: readonly string[], { any, atLeast }: AwaitOptions): number | undefined => {
  if (keys.some(isPattern)) {
    if (keys.length > 1) throw new UsageError('await accepts either one pattern or several keys');
    if (atLeast === undefined)
      throw new UsageError('a pattern needs --at-least: the number of matching keys that must have values');
  }
  if (atLeast === undefined) return undefined;
  if (any === true) throw new UsageError('--any and --at-least cannot be combined: --any means --at-least 1');
  return wholeNumber('--at-least', atLeast, 1);
};

interface AwaitGoal {
  /** Without duplicates. */
  readonly keys: readonly string[];
  readonly atLeast: number | undefined;
  readonly timeout: { readonly timeoutMs?: number };
}

/** Sends the kind of await that the options ask for. */
const awaitFutures = async (
  environment: CommandEnvironment,
  client: FuturesClient,
  { keys, atLeast, timeout }: AwaitGoal,
  options: AwaitOptions,
): Promise<readonly Future[]> => {
  // From --blocking and --owes: which keys this client cannot settle while it waits, for deadlock detection.
  const blocking = await blockingOf(environment, client, options);
  const request = blocking === undefined ? timeout : { ...timeout, blocking };
  if (atLeast !== undefined) return awaitAtLeast(client, keys, atLeast, request);
  // `client.await` waits until one set in `anyOf` has all its values, and fails at the first rejection.
  if (options.any !== true) return (await client.await({ anyOf: [keys] }, request)).futures;
  if (options.failFast === true)
    return (await client.await({ anyOf: keys.map((key) => [key]) }, request)).futures;
  // A plain --any must tolerate rejected keys. Both functions do, but only `awaitAtLeast` passes `blocking` on.
  if (blocking !== undefined) return awaitAtLeast(client, keys, 1, request);
  return awaitAny(environment, client, keys, timeout.timeoutMs);
};

const awaitKeys = async (
  environment: CommandEnvironment,
  keys: string[],
  options: AwaitOptions,
): Promise<void> => {
  const timeout = await optionalDuration('timeoutMs', '--timeout', options.timeout);
  const distinctKeys = [...new Set(keys)];
  const goal = { keys: distinctKeys, atLeast: atLeastOf(distinctKeys, options), timeout };
  const isSingleKey = keys.length === 1 && goal.atLeast === undefined;
  await withFuturesClient(environment, options, async (connected) => {
    const client = (options.stale && connected.withStaleAwaits?.()) ?? connected;
    const futures = await awaitFutures(environment, client, goal, options).catch(async (error: unknown) => {
      if (options.json === true) await writeRejection(environment, error);
      throw await explainTimeout(client, error, distinctKeys, environment.now());
    });
    const [first] = futures;
    if (isSingleKey && first !== undefined) {
      if (options.json === true) await writeJson(environment, revealedJson(client, first));
      await refuseSealed(futures);
      if (options.json !== true) writeBareValue(environment, first);
    } else {
      if (options.json === true)
        await writeJson(
          environment,
          futures.map((future) => revealedJson(client, future)),
        );
      else writeLines(environment, futures.filter(isReadable));
      await refuseSealed(futures);
    }
  });
};

interface ListOptions extends ClientOptions {
  readonly values?: true;
  readonly limit?: string;
}

/** The protocol's limit. */
const pageFuturesMax = 1000;

/** Fetches page by page, so that a long listing needs little memory. */
async function* pages(
  environment: CommandEnvironment,
  client: FuturesClient,
  pattern: string,
  request: { readonly values: boolean; readonly limit: number; readonly timeoutMs: number },
): AsyncGenerator<readonly Future[]> {
  const deadlineMs = environment.now() + request.timeoutMs;
  let remaining = request.limit;
  let after = '';
  while (remaining > 0) {
    const page = await client.list(pattern, {
      after,
      limit: Math.min(remaining, pageFuturesMax),
      values: request.values,
      timeoutMs: Math.max(1, deadlineMs - environment.now()),
    });
    yield page.futures;
    remaining -= page.futures.length;
    if (page.next === undefined) return;
    after = page.next;
  }
}

const list = async (
  environment: CommandEnvironment,
  pattern: string,
  options: ListOptions,
): Promise<void> => {
  const limit =
    options.limit === undefined ? Number.MAX_SAFE_INTEGER : wholeNumber('--limit', options.limit, 1);
  const request = { values: options.values === true, limit, timeoutMs: await timeoutOf(options) };
  await withFuturesClient(environment, options, async (client) => {
    const found = pages(environment, client, pattern, request);
    await (options.json === true
      ? writeListAsJson(environment, found)
      : writeListAsTable(environment, found, request.values));
  });
};

/** Prints one JSON array, with each future on its own line. */
const writeListAsJson = async (
  environment: CommandEnvironment,
  found: AsyncIterable<readonly Future[]>,
): Promise<void> => {
  let isEmpty = true;
  for await (const futures of found) {
    if (futures.length === 0) continue;
    const lines = futures.map((future) => JSON.stringify(futureAsJson(future, /* reveal */ false)));
    environment.stdout.write(`${isEmpty ? '[' : ','}\n${withoutUnprintable(lines.join(',\n'))}`);
    isEmpty = false;
  }
  environment.stdout.write(isEmpty ? '[]\n' : '\n]\n');
};

const writeListAsTable = async (
  environment: CommandEnvironment,
  found: AsyncIterable<readonly Future[]>,
  values: boolean,
): Promise<void> => {
  const table = new Table(environment.stdout, futureHeadings(values));
  for await (const futures of found) {
    const nowMs = environment.now();
    table.write(futures.map((future) => futureRow(future, nowMs, values)));
  }
};

/** Fills in the members' optional fields, and marks those that run an outdated version with `behind`. */
const statusAsJson = ({ members, ...rest }: ClusterStatus): Record<string, unknown> => ({
  ...rest,
  members: members.map((member) => ({
    ...member,
    heardMsAgo: member.heardMsAgo ?? null,
    warnings: member.warnings ?? [],
    ...(isBehind(member.version, expectedServerVersion({ members })) && { behind: true }),
  })),
});

const status = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withFuturesClient(environment, options, async (client) => {
    const answer = await client.status({ timeoutMs });
    if (options.json === true) await writeJson(environment, statusAsJson(answer));
    else writeStatus(environment.stdout, answer, environment.now());
  });
};

export const addReadCommands = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'get')
    .description('print the current value of one or more keys')
    .argument('<key...>')
    .option(
      '--stale',
      "read from one server, or in an outage from the relay's cache; the value may be outdated",
    )
    .addHelpText(
      'after',
      '\nFor one key, prints only its value. For several, prints "KEY<tab>value" for each key that has a value, as await does.\nThe exit code is that of the first key without a value.',
    )
    .action((keys: string[], options: GetOptions) => get(environment, keys, options));
  // 'endless': --timeout has no default.
  clientCommand(program, 'await', 'endless')
    .description('wait until the keys have values, and print them')
    .argument('<key...>', 'the keys, or with --at-least a pattern such as "nodes/*/out/url"')
    .option('--at-least <n>', "wait for only this many of the keys, or of the pattern's matches")
    .option('--any', 'wait for any one key; fail if all are rejected')
    .option('--fail-fast', 'with --any: fail as soon as one key is rejected')
    .option('--stale', "in an outage, accept values from the relay's cache, which may be outdated")
    .option('--blocking', 'declare that you settle no keys while waiting, so that deadlocks can be detected')
    .option(
      '--owes <key>',
      'like --blocking, for a key that you settle after the wait; can be repeated',
      collectRepeated,
    )
    .addHelpText(
      'after',
      '\nFor one key, prints only its value. For several, prints "KEY<tab>value" for each; newlines in a value are\nescaped (\\n), and a value that is not UTF-8 is printed as (base64 ...). --json prints exact values.\nWith --at-least, prints every key that has a value when the number is reached.',
    )
    .action((keys: string[], options: AwaitOptions) => awaitKeys(environment, keys, options));
  clientCommand(program, 'list')
    .description('list the keys that match a pattern')
    .argument('<pattern>', patternHelp)
    .option('--values', 'include values, except sensitive ones')
    .option('--limit <n>', 'print at most this many (default: all)')
    .action((pattern: string, options: ListOptions) => list(environment, pattern, options));
  // 'start': --timeout limits only the start of the watch.
  clientCommand(program, 'watch', 'start')
    .description('print the matching keys and then each change, until interrupted')
    .argument('<pattern...>', patternHelp)
    .option('--from-now', 'print only changes, not the current state')
    .addHelpText('after', '\nEach line is "revision<tab>key<tab>state<tab>value", or an object with --json.')
    .action((patterns: string[], options: WatchOptions) => watch(environment, patterns, options));
  clientCommand(program, 'status')
    .description("show the servers, the leader and each server's replication progress")
    .action((options: ClientOptions) => status(environment, options));
};
