/** Asks systemd whether the machine is about to go down. That reveals the reboot of a script, which its command line does not show. */
import { statSync } from 'node:fs';
import { askSystemd } from './boot.ts';

export interface Shutdowns {
  /** Identifies the shutdown that is scheduled, as by `shutdown -r +1`. Empty if there is none. */
  scheduled(): string;
  isStopping(): Promise<boolean>;
}

export const systemShutdowns: Shutdowns = {
  scheduled: () => {
    try {
      return String(statSync('/run/systemd/shutdown/scheduled').mtimeMs);
    } catch {
      return '';
    }
  },
  isStopping: async () => (await askSystemd(['is-system-running'])) === 'stopping',
};

/** Whether a shutdown is in progress, or one other than `scheduledBefore` is scheduled. */
export const isGoingDown = async (shutdowns: Shutdowns, scheduledBefore: string): Promise<boolean> => {
  const scheduled = shutdowns.scheduled();
  return (scheduled !== '' && scheduled !== scheduledBefore) || (await shutdowns.isStopping());
};
