/**
 * The Puppet agent's two lock files. `puppet apply` checks neither, so the relay checks them on its behalf.
 *
 * The agent holds the first while it applies a catalog. The file contains the holder's process ID, and Puppet respects it only
 * if that process is named `puppet` or `puppet-…`. The second is created by `puppet agent --disable`.
 */
import { mkdirSync, unlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { codeOf } from '../../lib/values/index.ts';
import { readFileIfThere } from './task.ts';

const pollMs = 200;

/**
 * How long this process stays alive after it has released the lock. A Puppet run that waits for the lock calls `ps` on the holder several
 * times, and fails if the holder exits between two calls.
 */
const lingerMs = 3_000;

/** Whether a Puppet run holds the lock. */
export const isLocked = (file: string): boolean => isPuppet(readFileIfThere(file) ?? '');

/** Waits until no Puppet run holds the lock. False if the signal is aborted first. */
export const becomesFree = async (file: string, signal: AbortSignal): Promise<boolean> => {
  while (isLocked(file) && !signal.aborted) await sleep(pollMs);
  return !signal.aborted;
};

/** Waits for the lock, acquires it, and returns the function that releases it. Undefined if the signal is aborted first. */
export const takeLock = async (file: string, signal: AbortSignal): Promise<(() => void) | undefined> => {
  // Before Puppet's first run there is no directory for it.
  mkdirSync(dirname(file), { recursive: true });
  // A lock file that names no Puppet process is stale, or was just created and is still empty. So it is removed only if the next poll finds
  // the same content.
  let suspectContent: string | undefined;
  while (!tryLock(file)) {
    const content = readFileIfThere(file) ?? '';
    if (isPuppet(content)) suspectContent = undefined;
    else if (content === suspectContent) removeIfThere(file);
    else suspectContent = content;
    await sleep(pollMs);
    if (signal.aborted) return undefined;
  }
  return () => {
    if (readFileIfThere(file) === String(process.pid)) removeIfThere(file);
    // The empty timer keeps this process alive.
    setTimeout(() => undefined, lingerMs);
  };
};

/** The message given to `puppet agent --disable`, which may be empty. Undefined if the agent is enabled. */
export const readDisabledMessage = (file: string): string | undefined => {
  const text = readFileIfThere(file);
  if (text === undefined) return undefined;
  try {
    const { disabled_message: message } = JSON.parse(text) as { readonly disabled_message?: unknown };
    return typeof message === 'string' ? message : '';
  } catch {
    return '';
  }
};

/** Whether the process ID in a lock file belongs to Puppet, by the rule that Puppet itself uses. */
const isPuppet = (holder: string): boolean => {
  if (!/^[1-9][0-9]*$/.test(holder)) return false;
  const name = readFileIfThere('/proc', holder, 'comm')?.trim() ?? '';
  const command = readFileIfThere('/proc', holder, 'cmdline') ?? '';
  return (name.includes('ruby') && command.includes('puppet')) || /puppet(-.*)?$/.test(name);
};

const tryLock = (file: string): boolean => {
  try {
    writeFileSync(file, String(process.pid), { flag: 'wx' });
    return true;
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return false;
    throw error;
  }
};

const removeIfThere = (file: string): void => {
  try {
    unlinkSync(file);
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
  }
};

/** The cause in the result of an order that did not get the lock. */
export const puppetBusyCause = 'another Puppet run was in progress';
