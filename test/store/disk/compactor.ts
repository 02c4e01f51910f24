/** Compacts databases in another process, because LevelDB can crash on a damaged table. */
import { spawn, type ChildProcess } from 'node:child_process';
import { createRequire } from 'node:module';
import { onTestFinished } from 'vitest';

const program = `
const { Level } = require(process.argv[1]);
process.on('message', async (directory) => {
  const level = new Level(directory, { compression: false });
  await level.open();
  await level.compactRange('\\0', '\\x7f');
  await level.close();
  process.send('done');
});`;

/** Returns a function that does what a running LevelDB does sooner or later: it verifies nothing, and writes new checksums. */
export const startCompactor = (): ((directory: string) => Promise<'compacted' | 'crashed'>) => {
  const level = createRequire(import.meta.url).resolve('level');
  let child: ChildProcess | undefined;
  onTestFinished(() => void child?.kill());
  return (directory) =>
    new Promise((resolve) => {
      child ??= spawn(process.execPath, ['-e', program, level], {
        stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      });
      child.removeAllListeners('exit').removeAllListeners('message');
      child.on('message', () => resolve('compacted'));
      child.on('exit', () => {
        child = undefined;
        resolve('crashed');
      });
      child.send(directory);
    });
};
