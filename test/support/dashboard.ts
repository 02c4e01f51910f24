/** The command dashboard in a process of its own. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { command } from './process-cluster.ts';

export interface RunningDashboard {
  /** It lets one browser in. */
  readonly link: string;
  /** Freezes the process, or lets it continue. */
  pause(signal: 'SIGSTOP' | 'SIGCONT'): void;
  /** Returns the exit code. */
  stop(): Promise<number | null>;
}

export const startDashboard = async (profile: string, port?: string): Promise<RunningDashboard> => {
  const args = ['--no-open', '--profile', profile, ...(port === undefined ? [] : ['--port', port])];
  const child = spawn(process.execPath, [command, 'dashboard', ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = new Promise<number | null>((resolve) => child.once('exit', resolve));
  const link = await new Promise<string>((resolve, reject) => {
    void ended.then((code) => reject(new Error(`the dashboard ended with ${code}`)));
    createInterface(child.stdout).once('line', resolve);
  });
  return {
    link,
    pause: (signal) => void child.kill(signal),
    stop: () => {
      child.kill('SIGCONT');
      child.kill('SIGTERM');
      return ended;
    },
  };
};
