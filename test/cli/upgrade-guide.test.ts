import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';

describe("the upgrade guide's script that stops all servers", () => {
  const blocks = readFileSync('docs/guides/upgrade.md', 'utf8').split('```');
  const script = blocks.find((block) => block.includes('systemctl stop futurestore-server')) ?? 'false';
  /** Prints each stop and start. `ssh` fails if its arguments match the shell pattern `failing`. */
  const run = (variables: string, failing = 'nothing'): readonly [string, boolean] => {
    const ssh = `ssh() {
      case $* in ${failing}) return 1;; *stop*) printf 'stop ';; *start*) printf 'start ';; esac
    }`;
    const { stdout, status } = spawnSync('sh', ['-c', `${ssh}\n${variables}\n${script}`], {
      encoding: 'utf8',
    });
    return [stdout, status === 0];
  };
  const valid = 'file=/dev/null install=true';

  test('stops all before it starts one', () => {
    expect(run(valid)).toEqual(['stop stop stop start start start ', true]);
  });

  test.each([
    ['the file is missing', 'file=/nonexistent install=true', 'nothing'],
    ['$file is not set', 'install=true', 'nothing'],
    ['$install is not set', 'file=/dev/null', 'nothing'],
    ['a host is unreachable', valid, '*fs3*'],
  ])('stops none if %s', (_, variables, failing) => {
    expect(run(variables, failing)).toEqual(['', false]);
  });

  test('fails with an installation', () => {
    expect(run(valid, '*fs2*start*')).toEqual(['stop stop stop start ', false]);
  });
});
