/**
 * Lets systemd restart a process whose event loop has stopped. The process turns the watchdog on itself. With WatchdogSec in the unit,
 * systemd would also kill a healthy process whose messages it drops.
 */
import { execFile } from 'node:child_process';
import type { Logger } from 'pino';
import { notifySystemd } from './systemd-notify.ts';

/** The restart then ends within a Puppet run's default `relay_patience` of 60 s. */
const defaultTimeoutMs = 45_000;
/** One message may be lost, and the next one late. */
const messagesPerTimeout = 3;
/** Before this version, systemd drops the message of a sender that has already exited. */
const reliableVersionMin = 246;

interface SystemdVariables {
  readonly notifySocket: string | undefined;
  /** The value of WATCHDOG_USEC, which is set if an administrator has added WatchdogSec to the unit. */
  readonly watchdogUsec: string | undefined;
}

export const startWatchdog = ({ notifySocket, watchdogUsec }: SystemdVariables, logger: Logger): void => {
  if (notifySocket === undefined || notifySocket === '') return;
  // A unit without WatchdogSignal=SIGKILL sends SIGABRT, which would dump the keys into a core file. A listener prevents that. If the
  // process is too frozen to run it, systemd kills the process after TimeoutStopSec.
  process.on('SIGABRT', () => process.kill(process.pid, 'SIGKILL'));
  const keepAlive = (timeoutMs: number, message: string): void => {
    const send = (): void => notifySystemd(message, notifySocket, logger);
    send();
    setInterval(send, timeoutMs / messagesPerTimeout).unref();
  };
  const configuredMs = Number(watchdogUsec) / 1000;
  if (configuredMs > 0) {
    keepAlive(configuredMs, 'WATCHDOG=1');
    return;
  }
  const withoutWatchdog = (): void =>
    logger.info(`the watchdog is off, because it needs systemd-notify ${reliableVersionMin} or later`);
  try {
    execFile('systemd-notify', ['--version'], (_error, stdout) => {
      const version = Number(/^systemd (\d+)/.exec(stdout)?.[1]);
      if (version >= reliableVersionMin)
        keepAlive(defaultTimeoutMs, `WATCHDOG_USEC=${defaultTimeoutMs * 1000}\nWATCHDOG=1`);
      else withoutWatchdog();
    });
  } catch {
    // Without memory for another process, Node.js throws here.
    withoutWatchdog();
  }
};
