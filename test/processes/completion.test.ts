/** Real shells on a terminal complete the command, with the line from its help that installs the completion. */
import type { ChildProcess } from 'node:child_process';
import { spawn, spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';

const shells = {
  bash: { start: 'bash --norc --noprofile -i', install: 'source <(futurestore completion bash)' },
  zsh: { start: 'zsh -f -i', install: 'source <(futurestore completion zsh)' },
  fish: { start: 'fish --no-config -i', install: 'futurestore completion fish | source' },
} as const;

const isInstalled = (program: string): boolean => spawnSync(program, ['--version']).status === 0;

let directory = '';
let terminal: ChildProcess | undefined;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-completion-'));
  const command = join(directory, 'futurestore');
  const script = resolve(import.meta.dirname, '../../dist/cli/futurestore.js');
  writeFileSync(command, `#!/bin/sh\nexec '${process.execPath}' '${script}' "$@"\n`);
  chmodSync(command, 0o755);
  for (const file of ['profile-of-web1.yaml', 'at-home.yaml', 'two words.yaml'])
    writeFileSync(join(directory, file), '');
});
afterEach(() => {
  terminal?.kill('SIGKILL');
});
afterAll(() => rmSync(directory, { recursive: true }));

/** Types into a shell on a terminal of its own. */
const typing = (start: string): ((keys: string, until: RegExp) => Promise<void>) => {
  const child = spawn('script', ['--quiet', '--flush', '--command', start, '/dev/null'], {
    cwd: directory,
    env: {
      ...process.env,
      PATH: `${directory}:${process.env['PATH'] ?? ''}`,
      HOME: directory,
      TERM: 'xterm',
    },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  terminal = child;
  let shown = '';
  let look = (): void => undefined;
  child.stdout.on('data', (data: Buffer) => {
    // Without the sequences that move the cursor and set colours.
    shown += stripVTControlCharacters(data.toString());
    look();
  });
  return (keys, until) =>
    new Promise((done) => {
      shown = '';
      look = () => {
        if (until.test(shown)) done();
      };
      child.stdin.write(keys);
    });
};

for (const [name, { start, install }] of Object.entries(shells)) {
  const isMissing = !isInstalled(name) || !isInstalled('script');
  if (isMissing)
    console.warn(`SKIPPED: there is no ${name} on this machine, so none is tried (Debian: ${name})`);
  describe.skipIf(isMissing)(name, () => {
    test('completes commands, options, their values, and paths', async () => {
      const type = typing(start);
      await type('', /[#$>]/);
      await type(`${install}; echo in""stalled\n`, /installed/);
      // Control-U empties the line.
      await type('futurestore transf\t', /transfer-leader /);
      await type('\u0015futurestore await --any --fail\t', /--fail-fast /);
      await type('\u0015futurestore check-config --kind sn\t', /--kind snapshot /);
      await type('\u0015futurestore get --profile profile-of\t', /profile-of-?web1\.yaml|web1\.yaml/);
      await type('\u0015futurestore get --profile ~/at-h\t', /ome\.yaml/);
      await type('\u0015futurestore get --profile two\\ w\t', /ords\.yaml/);
      expect(terminal?.exitCode).toBeNull();
    });
  });
}
