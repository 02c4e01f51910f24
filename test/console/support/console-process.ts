/** The built command as a console process on a rig's cluster. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import { parse, stringify } from 'yaml';
import type { Rig } from './rig.ts';

interface ConsoleProcess {
  readonly child: ChildProcess;
  readonly log: () => string;
  readonly stop: (signal: NodeJS.Signals) => Promise<unknown>;
}

/** `changes` replace settings of the rig's console.yaml. Resolves when the console is listening. */
export const startConsoleProcess = async (
  rig: Rig,
  name: string,
  changes: object = {},
): Promise<ConsoleProcess> => {
  const file = rig.path(`${name}.yaml`);
  const settings = parse(readFileSync(rig.settingsFile, 'utf8')) as object;
  writeFileSync(file, stringify({ ...settings, data: name, ...changes }, { aliasDuplicateObjects: false }));
  const child = spawn(process.execPath, [resolve('dist/cli/futurestore.js'), 'console', '--config', file]);
  const exited = once(child, 'exit');
  const stop = (signal: NodeJS.Signals): Promise<unknown> => (child.kill(signal), exited);
  rig.atEnd(() => stop('SIGKILL'));
  let log = '';
  await new Promise<void>((listening, failed) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk: Buffer) => {
        log += chunk.toString();
        if (log.includes('"listening"')) listening();
      });
    child.once('close', () => failed(new Error(`the console has exited: ${log}`)));
  });
  return { child, log: () => log, stop };
};
