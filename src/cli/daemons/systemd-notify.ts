/** Notifies systemd that the service is ready or stopping, for units with Type=notify. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import type { Logger } from 'pino';

/**
 * systemd finds the service of a message by the process that sent it. Before version 246, systemd drops the message if
 * that process has already exited. So the message is sent several times, which does no harm.
 */
const repetitions = 5;
const repeatMs = 1_000;

/**
 * Node.js cannot send datagrams to a Unix socket, so systemd's own command does it. The unit needs NotifyAccess=all.
 * `socket`: the value of NOTIFY_SOCKET. Without one, systemd does not wait for a message.
 */
export const notifySystemd = (text: string, socket: string | undefined, logger: Logger): void => {
  if (socket === undefined || socket === '') return;
  const notRun = (error: unknown): void =>
    logger.warn({ err: error }, 'cannot notify systemd: systemd-notify could not be run');
  const send = (left: number): void => {
    let child: ChildProcess;
    try {
      child = spawn('systemd-notify', [text], { stdio: 'ignore' });
    } catch (error) {
      // Without memory for another process, Node.js throws here.
      notRun(error);
      return;
    }
    child.once('error', notRun);
    child.once('exit', () => {
      if (left > 1) setTimeout(() => send(left - 1), repeatMs).unref();
    });
    child.unref();
  };
  send(text === '--ready' ? repetitions : 1);
};
