/** Opens the page in the operator's browser. */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';

/** Undefined if there is no display for a browser. */
const opener = (variables: Readonly<Record<string, string | undefined>>): string | undefined => {
  if (process.platform === 'darwin') return 'open';
  return variables['DISPLAY'] || variables['WAYLAND_DISPLAY'] ? 'xdg-open' : undefined;
};

/**
 * Other users of this machine can read the arguments of every process. So the browser gets the path of a file that only this user can
 * read, and the link is in that file. Returns how to remove it; undefined if no browser can be opened.
 */
export const openBrowser = (
  link: string,
  variables: Readonly<Record<string, string | undefined>>,
): (() => void) | undefined => {
  const program = opener(variables);
  if (program === undefined) return undefined;
  let directory: string;
  try {
    directory = mkdtempSync(join(variables['XDG_RUNTIME_DIR'] || tmpdir(), 'futurestore-'));
  } catch {
    // After su, the variable still names the directory of the user before.
    return undefined;
  }
  const file = join(directory, 'dashboard.html');
  const text = `<!doctype html><title>Futurestore</title><meta http-equiv="refresh" content="0; url=${link}"><a href="${link}">Open the dashboard</a>\n`;
  writeFileSync(file, text, { mode: 0o600 });
  const child = spawn(program, [file], { stdio: 'ignore', detached: true });
  // The link is printed as well, so nobody depends on this.
  child.once('error', () => undefined);
  child.unref();
  return () => rmSync(directory, { recursive: true, force: true });
};
