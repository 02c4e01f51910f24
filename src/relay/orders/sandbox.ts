/**
 * Recognizes the sandbox of our systemd units, in which a program can succeed without having done anything. The relay looks at its own
 * mounts, because a unit's file may be an old copy, or may have changed since systemd loaded it.
 */
import { readFileSync } from 'node:fs';
import type { WorkKind } from '../../orchestration/plans/model/index.ts';
import type { OrderSettings } from './settings.ts';

interface Mount {
  /** The mounted directory, within its file system. */
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
}

/** The format is that of /proc/PID/mountinfo: `ID PARENT DEVICE SOURCE TARGET OPTIONS …`. */
const parseMounts = (mountinfo: string): readonly Mount[] =>
  mountinfo.split('\n').map((line) => {
    const [source = '', target = '', options = ''] = line.split(' ').slice(3);
    return { source, target, isReadOnly: options.split(',').includes('ro') };
  });

/**
 * Whether ProtectSystem=strict, ProtectHome=yes and PrivateTmp=yes all apply. A site that has chosen only some of them has made its own
 * sandbox for its orders.
 */
export const showsSandbox = (mountinfo: string): boolean => {
  const mounts = parseMounts(mountinfo);
  const isSystemReadOnly = mounts.findLast(({ target }) => target === '/')?.isReadOnly === true;
  // Some systems link /home to /var/home, and /root to /var/roothome.
  const isHomeHidden = mounts.some(
    ({ source, target }) => /(home|^\/root)$/.test(target) && source.includes('/inaccessible'),
  );
  const isTmpPrivate = mounts.some(
    ({ source, target }) => target.endsWith('/tmp') && source.includes('/systemd-private-'),
  );
  return isSystemReadOnly && isHomeHidden && isTmpPrivate;
};

export const isInSandbox = (): boolean => {
  try {
    return showsSandbox(readFileSync('/proc/self/mountinfo', 'utf8'));
  } catch (error) {
    // Without /proc, there is no systemd either.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
};

/** systemd executes restarts and reboots outside the sandbox, and an update writes only to the state directory. */
const worksInSandbox: Readonly<Record<WorkKind, boolean>> = {
  apply: false,
  agent: false,
  command: false,
  script: false,
  task: false,
  file: false,
  restart: true,
  reboot: true,
  update: true,
};

/** The kinds of orders that the profile accepts, but that the relay refuses because of its sandbox. */
export const sandboxedKinds = (relay: {
  readonly settings: OrderSettings | undefined;
  readonly isSandboxed?: boolean | undefined;
}): readonly WorkKind[] => {
  const { settings, isSandboxed = false } = relay;
  if (!isSandboxed || settings === undefined || settings.inSandbox === true) return [];
  return settings.take.filter((kind) => !worksInSandbox[kind]);
};
