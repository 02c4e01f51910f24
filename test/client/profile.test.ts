import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fc, test as property } from '@fast-check/vitest';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { FuturestoreError, connect, connectWithProfile, loadProfile } from '../../src/client/index.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-profile-'));
const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
const keyPem = pem.replaceAll('CERTIFICATE', 'PRIVATE KEY');

beforeAll(() => {
  for (const name of ['ca.pem', 'cert.pem']) writeFileSync(join(directory, name), pem);
  writeFileSync(join(directory, 'key.pem'), keyPem);
});
afterAll(() => {
  rmSync(directory, { recursive: true });
});

const good = { endpoints: ['wss://127.0.0.1:7421'], ca: 'ca.pem', cert: 'cert.pem', key: 'key.pem' };

function profile(text: string): string {
  const file = join(directory, 'profile.yaml');
  writeFileSync(file, text);
  return file;
}

const problemOf = (text: string): FuturestoreError => {
  try {
    loadProfile(profile(text));
  } catch (error) {
    if (error instanceof FuturestoreError) return error;
    throw error;
  }
  throw new Error('the profile was accepted');
};

describe('a profile', () => {
  test('that this user may not read says who may', () => {
    const file = join(directory, 'closed.yaml');
    writeFileSync(file, '', { mode: 0o000 });
    const user = process.geteuid?.() ?? 0;
    // Root may read everything.
    process.seteuid?.(user === 0 ? 65_534 : user);
    try {
      expect(() => loadProfile(file)).toThrow('cannot be read (EACCES): run this as root, or as its owner');
    } finally {
      process.seteuid?.(user);
    }
  });

  test('names the servers and the PEM files beside it', () => {
    expect(loadProfile(profile(stringify(good)))).toEqual({
      endpoints: good.endpoints,
      ca: pem,
      cert: pem,
      key: keyPem,
    });
  });

  test('may name a token file, with or without a certificate; the file is not read yet', () => {
    const { cert, key, ...rest } = good;
    const tokenFile = join(directory, 'token');
    expect(loadProfile(profile(stringify({ ...rest, token_file: 'token' })))).toEqual({
      endpoints: good.endpoints,
      ca: pem,
      tokenFile,
    });
    expect(loadProfile(profile(stringify({ ...good, token_file: 'token' })))).toMatchObject({
      cert: pem,
      tokenFile,
    });
    expect(loadProfile(profile(stringify(rest)), true)).toEqual({ endpoints: good.endpoints, ca: pem });
    expect(problemOf(stringify({ ...rest, cert, token_file: 'token' })).message).toContain('key must');
    expect(problemOf(stringify({ ...rest, token_file: 1 })).message).toContain('token_file must');
    expect(key).toBe(good.key);
  });

  test.each([
    ['a setting twice', `${stringify(good)}ca: other.pem\n`],
    ['an open bracket', stringify(good).replace(/endpoints:[^]*?\n(?=ca)/, 'endpoints: [wss://a:1\n')],
    ['a second document', `${stringify(good)}---\n${stringify(good)}`],
  ])('with %s is refused as invalid YAML', (_what, text) => {
    expect(problemOf(text).message).toContain('not valid YAML');
  });

  test('is read in the forms in which Windows, editors and chats save it', () => {
    const text = stringify(good);
    const file = profile('');
    for (const bytes of [
      Buffer.from(`\ufeff${text}`, 'utf16le'),
      Buffer.from(text.replaceAll('\n', '\r')),
      Buffer.from(`\`\`\`yaml\n${text.replaceAll('  ', '\u00a0\u00a0')}\`\`\`\n`),
    ]) {
      writeFileSync(file, bytes);
      expect(loadProfile(file).endpoints).toEqual(good.endpoints);
    }
  });

  test.each([
    [
      'an unknown setting',
      { ...good, endpoint: [] },
      'unknown setting "endpoint": did you mean "endpoints"?',
    ],
    ['a far one', { ...good, password: 'x' }, 'unknown setting "password": valid settings are'],
    ['no endpoints', { ...good, endpoints: [] }, 'endpoints must be a list'],
    ['a plain endpoint', { ...good, endpoints: ['ws://a:1'] }, 'endpoints[0]: "ws:" is not supported'],
    ['an invalid endpoint', { ...good, endpoints: ['nowhere'] }, 'endpoints[0]: "nowhere" is not an address'],
    ['a missing file', { ...good, key: 'nokey.pem' }, 'key: no such file'],
    ['a file that is no PEM', { ...good, ca: 'profile.yaml' }, 'ca: profile.yaml is not a PEM file'],
    ['a list instead of settings', [1], 'the file has no settings'],
  ])('with %s is refused', (_, document, text) => {
    const problem = problemOf(stringify(document));
    expect(problem.code).toBe('CONFIGURATION_INVALID');
    expect(problem.message).toContain('profile.yaml');
    expect(problem.message).toContain(text);
  });

  test('with several problems reports all of them', () => {
    const { message } = problemOf(stringify({ endpoints: 1, cas: 'x' }));
    for (const text of ['"cas"', 'endpoints', 'ca must', 'cert must', 'key must'])
      expect(message).toContain(text);
  });

  test('that cannot be opened is named once', () => {
    const file = join(directory, 'none.yaml');
    expect(() => loadProfile(file)).toThrow(
      expect.objectContaining({
        message: `${file}: no such file: specify a profile that futurestore init or cert created`,
      }),
    );
    expect(() => loadProfile(directory)).toThrow(
      expect.objectContaining({ message: `${directory}: the file cannot be read (EISDIR)` }),
    );
  });

  test('that is missing or not YAML is refused', () => {
    expect(() => loadProfile(join(directory, 'none.yaml'))).toThrow(
      expect.objectContaining({ code: 'CONFIGURATION_INVALID' }),
    );
    expect(problemOf('a: [').code).toBe('CONFIGURATION_INVALID');
    expect(problemOf('a: 1\na: 2').code).toBe('CONFIGURATION_INVALID');
  });

  test('with a broken PEM file is refused when it is used, and the error names the profile', () => {
    expect(() => connectWithProfile(profile(stringify(good)))).toThrow(
      expect.objectContaining({
        code: 'CONFIGURATION_INVALID',
        message: expect.stringContaining('profile.yaml') as string,
      }),
    );
  });

  property.prop(
    [
      fc.oneof(
        fc.string(),
        fc.json(),
        fc.object().map((value) => stringify(value)),
      ),
    ],
    { numRuns: 200 },
  )('is never more than CONFIGURATION_INVALID, whatever is in it', (text) => {
    expect(problemOf(text).code).toBe('CONFIGURATION_INVALID');
  });
});

test('connect refuses invalid options', () => {
  const options = { ca: pem, cert: pem, key: pem };
  for (const endpoints of [[], ['http://a'], ['wss://u:p@a'], ['wss://a/path']]) {
    expect(() => connect({ ...options, endpoints })).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
    );
  }
});
