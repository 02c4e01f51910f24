/**
 * Finds the systemd units that a reboot has broken. Orders and turns share one record of the units that had failed before it.
 *
 * The record lasts until the machine counts as back. So if shop.service fails after a reboot, it is still new after a second reboot, and
 * a resumed run or a repeated script does not pass the machine.
 */
import { namesText } from '../lib/values/index.ts';
import type { Host } from './host.ts';
import type { StateDirectory } from './state-directory.ts';

interface Machine {
  readonly state: StateDirectory;
  readonly host: Pick<Host, 'boot'>;
  readonly bootId: string;
}

interface FailedBefore {
  readonly units: readonly string[];
  /** The last boot in which the machine counted as back. */
  readonly bootId: string;
  /** The announced reboot has not come, so a later one starts a new record. */
  readonly isCalledOff?: true;
}

const recordName = 'failed-before-reboot';
const unitsNamedMax = 5;

const recordOf = async ({ state }: Machine): Promise<FailedBefore | undefined> =>
  (await state.read(recordName)) as FailedBefore | undefined;

/** Call it before a reboot. */
export const recordFailedUnits = async (machine: Machine): Promise<void> => {
  const { state, host, bootId } = machine;
  const [failed = [], earlier] = [await host.boot.failedUnits(), await recordOf(machine)];
  const record: FailedBefore =
    earlier === undefined || earlier.bootId === bootId || earlier.isCalledOff === true
      ? { units: failed, bootId }
      : { ...earlier, units: failed.filter((unit) => earlier.units.includes(unit)) };
  state.put(recordName, record);
  await state.synced();
};

/** Call it if a program has ended without the reboot that it announced. The record stays, because another program may still reboot. */
export const callOffReboot = async (machine: Machine): Promise<void> => {
  const record = await recordOf(machine);
  if (record?.bootId === machine.bootId) machine.state.put(recordName, { ...record, isCalledOff: true });
};

/** Call it if no reboot was required, or if a check decides whether the machine is back. */
export const forgetFailedUnits = ({ state }: Machine): void => state.remove(recordName);

/** Call it once the boot has finished. Returns why the machine does not count as back, or undefined if it does. */
export const judgeFailedUnits = async (machine: Machine): Promise<string | undefined> => {
  const before = await recordOf(machine);
  if (before === undefined || before.bootId === machine.bootId) return undefined;
  // Another program has rebooted after all.
  if (before.isCalledOff === true)
    machine.state.put(recordName, { units: before.units, bootId: before.bootId });
  const units = (await machine.host.boot.failedUnits())?.filter((unit) => !before.units.includes(unit));
  if (units === undefined)
    return 'systemd did not list its failed units after the reboot: see systemctl --failed';
  if (units.length > 0)
    return `units have failed since the reboot: ${namesText(units.slice(0, unitsNamedMax), units.length)}. Repair them, or let a check decide instead`;
  forgetFailedUnits(machine);
  return undefined;
};
