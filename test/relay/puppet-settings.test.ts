/** The Puppet module's own settings file, read by the real Ruby. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../cli/support/command.ts';
import { hasPrograms } from '../support/requirements.ts';

const script = `require './puppet/lib/puppet_x/futurestore/settings'
print PuppetX::Futurestore::Settings.send(:read, ARGV[0]).values.join(' ')`;

test.runIf(hasPrograms('ruby')).each(['utf8', 'utf16le'] as const)(
  'all settings are read behind a byte order mark, in %s',
  (encoding) => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const file = join(directory.path, 'futurestore.yaml');
    writeFileSync(file, '\uFEFFtimeout: 5m\r\nsocket: /run/own.sock\r\n', encoding);
    expect(execFileSync('ruby', ['-e', script, file], { encoding: 'utf8' })).toBe('5m /run/own.sock');
  },
);
