/** Which profile or relay a command uses. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { future, runCommand, temporaryDirectory } from './support/command.ts';

describe('the profile', () => {
  const client = { get: () => Promise.resolve(future('a')) };

  test('is --profile, else the variable, else the one in .futurestore', async () => {
    const directory = temporaryDirectory();
    try {
      const file = (name: string): string => {
        writeFileSync(join(directory.path, name), '');
        return join(directory.path, name);
      };
      mkdirSync(join(directory.path, '.futurestore'));
      const [chosen, fromVariable, byDefault] = [
        file('chosen.yaml'),
        file('variable.yaml'),
        file('.futurestore/admin.yaml'),
      ];
      const options = { client, workingDirectory: directory.path };
      const variables = { FUTURESTORE_PROFILE: fromVariable };
      const all = [
        await runCommand(['get', 'a', '--profile', 'chosen.yaml'], { ...options, variables }),
        await runCommand(['get', 'a'], { ...options, variables }),
        await runCommand(['get', 'a'], { ...options, variables: {} }),
        await runCommand(['get', 'a'], { ...options, variables: { FUTURESTORE_PROFILE: '' } }),
      ];
      expect(all.flatMap(({ profiles }) => profiles)).toEqual([chosen, fromVariable, byDefault, byDefault]);
    } finally {
      directory.remove();
    }
  });

  test('that does not exist is a usage error with its path', async () => {
    const named = await runCommand(['get', 'a', '--profile', 'nowhere.yaml'], { client });
    expect(named).toMatchObject({ code: 2, profiles: [] });
    expect(named.stderr).toMatch(/nowhere\.yaml \(from --profile\) does not exist/);
    const none = await runCommand(['get', 'a'], { client, variables: {} });
    expect(none.code).toBe(2);
    expect(none.stderr).toMatch(/no profile found: specify one with --profile FILE or FUTURESTORE_PROFILE/);
  });
});

describe('the relay', () => {
  const get = { get: () => Promise.resolve(future('a')) };

  test('is used where the variable names its socket, and needs no profile then', async () => {
    const variables = { FUTURESTORE_SOCKET: 'relay.sock' };
    const outcome = await runCommand(['get', 'a'], { client: get, variables, workingDirectory: '/run/x' });
    expect(outcome).toMatchObject({ code: 0, relays: ['/run/x/relay.sock'], profiles: [] });
  });

  test('has its own identity, so a token is refused', async () => {
    const outcome = await runCommand(['get', 'a', '--token-file', 't'], {
      client: get,
      relay: '/run/r.sock',
    });
    expect(outcome).toMatchObject({ code: 2, stdout: '', relays: [] });
    expect(outcome.stderr).toContain('--token-file cannot be used through the relay');
  });

  test('is used where the profile says so', async () => {
    const outcome = await runCommand(['get', 'a'], { client: get, relay: '/run/relay.sock' });
    expect(outcome).toMatchObject({ code: 0, relays: ['/run/relay.sock'], profiles: [] });
  });

  test('is not used if --profile names a profile without it', async () => {
    const directory = temporaryDirectory();
    const profile = join(directory.path, 'p.yaml');
    writeFileSync(profile, '');
    const variables = { FUTURESTORE_SOCKET: '/run/relay.sock' };
    const outcome = await runCommand(['get', 'a', '--profile', profile], { client: get, variables });
    directory.remove();
    expect(outcome).toMatchObject({ code: 0, relays: [], profiles: [profile] });
  });
});
