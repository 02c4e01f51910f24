import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { expect, test } from 'vitest';
import { command } from '../support/process-cluster.ts';

const { engines } = JSON.parse(readFileSync('package.json', 'utf8')) as { engines: { node: string } };
const required = Number(engines.node.replace('>=', ''));

const runOn = (major: number, word: string) => {
  const pretend = `Object.defineProperty(process.versions, 'node', { value: '${major}.0.0' })`;
  return spawnSync(process.execPath, ['--import', `data:text/javascript,${pretend}`, command, word], {
    encoding: 'utf8',
  });
};

// A relay tries `--version` before it switches to an update.
test.each(['--version', 'status'])('%s is refused on an older Node.js than the package requires', (word) => {
  expect(runOn(required - 1, word)).toMatchObject({
    status: 2,
    stdout: '',
    stderr: expect.stringContaining(`is too old: install Node.js ${required} or later`) as string,
  });
});

test('the oldest Node.js that the package allows is accepted', () => {
  expect(runOn(required, '--version')).toMatchObject({ status: 0, stderr: '' });
});
