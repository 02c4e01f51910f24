/** Where this program is installed, and how a user calls it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CommandEnvironment } from './environment.ts';
import { shellWord } from './output.ts';

export const packageFile = (path: string): string =>
  fileURLToPath(new URL(`../../../${path}`, import.meta.url));

/** Directories in node_modules are ignored, because npx adds them to PATH only for its own command. */
export const isOnPath = (name: string, { variables }: Pick<CommandEnvironment, 'variables'>): boolean =>
  (variables['PATH'] ?? '')
    .split(':')
    .filter((directory) => directory.startsWith('/') && !directory.includes('node_modules'))
    .some((directory) => existsSync(join(directory, name)));

/**
 * Formats this program's command lines for the user to paste into another terminal. `setup` goes before the first of them.
 * Only a clone has `cloneBin`.
 */
export const pastedCommands = (
  environment: Pick<CommandEnvironment, 'variables' | 'workingDirectory'>,
  cloneBin: string = packageFile('scripts/bin'),
): { readonly setup: string; readonly line: (args: string) => string } => {
  const isClone = existsSync(cloneBin);
  const program = isClone || isOnPath('futurestore', environment) ? 'futurestore' : 'npx futurestore';
  const path =
    cloneBin === join(environment.workingDirectory, 'scripts/bin')
      ? '"$PWD/scripts/bin:$PATH"'
      : `${shellWord(cloneBin)}:"$PATH"`;
  return { setup: isClone ? `  export PATH=${path}\n` : '', line: (args) => `  ${program} ${args}\n` };
};
