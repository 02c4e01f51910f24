/** The log of a server, of each of its threads, and of a relay: lines of JSON on standard output. */
import { pino } from 'pino';
import type { DestinationStream, Logger } from 'pino';
import type { ClientLogger } from '../../client/index.ts';
import { LogBudget } from '../../lib/admission/index.ts';
import { withoutUnprintable } from '../../lib/text/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { withSources } from '../command/stack-sources.ts';
import { openStandardOutput } from './log-output.ts';

/** Values, keys and tokens are kept out of the log, whatever a module passes to its logger. */
const redactedFields = [
  'value',
  '*.value',
  '*.*.value',
  '*.*.*.value',
  'valueBase64',
  '*.valueBase64',
  'privateKey',
  '*.privateKey',
  'pem',
  '*.pem',
  'token',
  '*.token',
];

export interface LogOptions {
  readonly level: ServerConfiguration['logLevel'];
  /** The server's name, included in each line. Absent for a relay. */
  readonly server?: string;
}

type LineLogger = Readonly<Record<'info' | 'warn' | 'error', (fields: object, message: string) => void>>;

const linesPerProducerAndSecondMax = 20;

/** Limits the lines about each `producer`'s futures, since a client can cause one with every write. The next line counts the omitted ones. */
export const limitedPerProducer = (logger: LineLogger, nowMs = () => performance.now()): LineLogger => {
  const budget = new LogBudget(linesPerProducerAndSecondMax);
  const limited = (level: keyof LineLogger) => (fields: object, message: string) => {
    if (!('producer' in fields)) return logger[level](fields, message);
    const producer = String(fields.producer);
    if (!budget.admits(nowMs(), producer)) return;
    const suppressed = budget.takeSuppressed(producer);
    logger[level]({ ...fields, ...(suppressed > 0 && { suppressed }) }, message);
  };
  return { info: limited('info'), warn: limited('warn'), error: limited('error') };
};

/** Counts the errors that are logged. */
export const countingErrors = (logger: LineLogger, count: () => void): LineLogger => ({
  info: logger.info.bind(logger),
  warn: logger.warn.bind(logger),
  error: (fields, message) => {
    count();
    logger.error(fields, message);
  },
});

const describeError = (error: Error): unknown => {
  const described: unknown = pino.stdSerializers.err(error);
  if (typeof described !== 'object' || described === null || !('stack' in described)) return described;
  return { ...described, stack: withSources(String(described.stack)) };
};

export const createLogger = (
  { level, server }: LogOptions,
  output: DestinationStream = openStandardOutput(server),
): Logger =>
  pino(
    {
      level,
      base: server === undefined ? null : { server },
      timestamp: pino.stdTimeFunctions.isoTime,
      serializers: { err: describeError },
      formatters: { level: (label) => ({ level: label }) },
      redact: { paths: redactedFields, censor: '(redacted)' },
    },
    {
      write: (line) => {
        output.write(withoutUnprintable(line));
      },
    },
  );

/** The last line in the log of a server that was removed from its cluster. */
export const removedText = 'stopped: this server is no longer a member of the cluster';

/** Whether the last line of a server's log reports its removal. */
export const isRemovalLine = (lastLine: string | undefined): boolean =>
  lastLine?.includes(removedText) === true;

/** A machine can be offline for days, so the warning about it is repeated only at this interval. */
const warningIntervalMs = 60_000;

/** Adapts a daemon's logger for the client library, and rate-limits its warnings. */
export const clientLogger = (logger: Logger): ClientLogger => {
  let warnedAtMs = -Infinity;
  return {
    debug: (details, message) => logger.debug(details, message),
    // After an info message, such as that of a reconnect, the next warning is logged at once.
    info: (details, message) => {
      warnedAtMs = -Infinity;
      logger.info(details, message);
    },
    warn: (details, message) => {
      const nowMs = performance.now();
      if (nowMs - warnedAtMs < warningIntervalMs) {
        logger.debug(details, message);
        return;
      }
      warnedAtMs = nowMs;
      logger.warn(details, message);
    },
  };
};
