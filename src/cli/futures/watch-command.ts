/** `futurestore watch`: prints the matching keys and then each change, until it is interrupted. */
import { timerMsMax } from '../../protocol/index.ts';
import {
  defaultTimeout,
  failure,
  timeoutOf,
  warningPrinter,
  withFuturesClient,
  writeJson,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment, FuturesClient, SubscriptionEvent } from '../command/environment.ts';
import { outageCheckMs, outageReporter } from '../command/outage-notice.ts';
import { escapeForTerminal, futureAsJson, valueAsCell } from '../command/output.ts';

export interface WatchOptions extends ClientOptions {
  readonly fromNow?: true;
}

const watchedAsJson = (event: SubscriptionEvent): Record<string, unknown> => {
  switch (event.kind) {
    case 'future':
      return { kind: 'future', ...futureAsJson(event.future, /* reveal */ false), revision: event.revision };
    case 'deleted':
      return { kind: 'deleted', key: event.key, revision: event.revision };
    case 'reset':
    case 'caught_up':
      return { kind: event.kind };
    default:
      return event satisfies never;
  }
};

/** Undefined for events that people need not see. */
const watchedAsLine = (event: SubscriptionEvent): string | undefined => {
  switch (event.kind) {
    case 'future': {
      const { future } = event;
      const detail =
        future.rejection === undefined
          ? valueAsCell(future)
          : escapeForTerminal(`${future.rejection.code}: ${future.rejection.message}`);
      const line = [event.revision, event.key, future.state].join('\t');
      return detail === '' ? line : `${line}\t${detail}`;
    }
    case 'deleted':
      return [event.revision, event.key, 'deleted'].join('\t');
    case 'reset':
      return '-\t-\treset: changes were missed, the current state of all keys follows';
    case 'caught_up':
      return undefined;
    default:
      return event satisfies never;
  }
};

const writeWatched = async (
  environment: CommandEnvironment,
  event: SubscriptionEvent,
  json: boolean,
): Promise<void> => {
  if (json) {
    await writeJson(environment, watchedAsJson(event));
    return;
  }
  const line = watchedAsLine(event);
  if (line !== undefined) environment.stdout.write(`${line}\n`);
};

/** Why the watch has not begun: no server could be reached, or none answered. */
const watchStartError = async (client: FuturesClient, timeout: string): Promise<Error> =>
  client.state.lastError ??
  (await failure(
    'TIMED_OUT',
    `no server responded within ${timeout}: check the cluster with futurestore status`,
  ));

/** --timeout limits only the wait for the first event. */
export const watch = async (
  environment: CommandEnvironment,
  patterns: string[],
  options: WatchOptions,
): Promise<void> => {
  const startTimeoutMs = await timeoutOf(options);
  const interruption = environment.interruption();
  await withFuturesClient(environment, options, async (client) => {
    const startTimeout = new AbortController();
    const timer = setTimeout(() => startTimeout.abort(), Math.min(startTimeoutMs, timerMsMax));
    const signal = AbortSignal.any([interruption, startTimeout.signal]);
    const reportOutage = outageReporter(client, 'the watch is not current', warningPrinter(environment));
    let checks: NodeJS.Timeout | undefined;
    try {
      const events = client.subscribe(patterns, {
        from: options.fromNow === true ? 'new' : 'present',
        signal,
      });
      for await (const event of events) {
        clearTimeout(timer);
        checks ??= setInterval(
          () => reportOutage(events.isCurrent ?? client.state.kind === 'connected'),
          outageCheckMs,
        );
        await writeWatched(environment, event, options.json === true);
      }
    } catch (error) {
      // Ctrl-C is the normal end of a watch.
      if (interruption.aborted) return;
      throw startTimeout.signal.aborted
        ? await watchStartError(client, options.timeout ?? defaultTimeout)
        : error;
    } finally {
      clearInterval(checks);
      clearTimeout(timer);
    }
  });
};
