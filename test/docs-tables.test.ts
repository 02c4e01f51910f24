/**
 * The reference tables of settings and error codes are generated from the code: `npx vitest run docs-tables --update` rewrites them.
 * The table of metrics needs a running leader, so test/processes/upkeep.test.ts generates it.
 */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { exitsByCode, exitCodes } from '../src/cli/command/exit-codes.ts';
import { describeSettings } from '../src/cli/configuration/schema-walk.ts';
import { serverSettings } from '../src/cli/configuration/settings.ts';
import { errorDefinitions, isErrorCode } from '../src/protocol/errors.ts';
import { expectTables } from './support/generated-tables.ts';

/** The sections of the settings page, with the top-level settings in each. */
const sections: Readonly<Record<string, readonly string[]>> = {
  Cluster: ['cluster', 'member', 'data', 'join', 'found_with'],
  Agents: ['agents', 'policy', 'gateway', 'limits', 'stop_grace'],
  Replication: ['peers', 'election_timeout', 'heartbeat_interval', 'log_retain'],
  Monitoring: ['admin', 'log'],
  Backups: ['backup'],
};

test('docs/reference/settings.md has every server setting, with its default and meaning', async () => {
  expect(Object.values(sections).flat().sort()).toEqual(Object.keys(serverSettings.entries).sort());
  const rowsOf = (name: string): string[][] =>
    describeSettings(serverSettings)
      .filter(({ place }) => place.split('.')[0] === name)
      .map(({ place, defaultValue, description }) => [
        `\`${place}\``,
        defaultValue ?? 'required',
        description,
      ]);
  await expectTables(
    'docs/reference/settings.md',
    ['Setting', 'Default', 'Meaning'],
    Object.fromEntries(Object.entries(sections).map(([heading, names]) => [heading, names.flatMap(rowsOf)])),
  );
});

test('docs/reference/errors.md has every error code, with its meaning and exit code', async () => {
  const rows = Object.keys(errorDefinitions)
    .filter(isErrorCode)
    .sort()
    .map((code) => {
      const { meaning, retryable } = errorDefinitions[code];
      return [`\`${code}\``, meaning, retryable ? 'yes' : '', String(exitsByCode[code].exit)];
    });
  await expectTables('docs/reference/errors.md', ['Code', 'Meaning', 'Retryable', 'Exit code'], {
    'Error codes': rows,
  });
});

test('docs/reference/errors.md has every exit code, and no other', () => {
  const page = readFileSync(new URL('../docs/reference/errors.md', import.meta.url), 'utf8');
  const listed = [...page.matchAll(/^\| (\d+) \|/gm)].map(([, code]) => Number(code));
  expect(listed).toEqual([...new Set(Object.values(exitCodes))].sort((a, b) => a - b));
});
