/** The machines of the `shop` example. They share their standard error with the example, so a separate process runs them. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { missingForMachines } from '../support/machines.ts';

test('a machine is stopped without any message', async ({ skip }) => {
  const missing = missingForMachines();
  skip(missing !== undefined, `it needs ${missing}`);
  const directory = mkdtempSync(resolve('build', 'machines-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [input, file] = [join(directory, 'main.ts'), join(directory, 'main.js')];
  writeFileSync(
    input,
    `import { Machines } from '../../test/support/machines.ts';
    const machines = await Machines.start(['one']);
    try {
      console.log(await (await machines.add('one')).ask('hostname'));
    } finally {
      await machines.close();
    }`,
  );
  await build({ input, platform: 'node', output: { file, codeSplitting: false } });
  expect(await promisify(execFile)(process.execPath, [file])).toEqual({ stdout: 'one\n', stderr: '' });
});
