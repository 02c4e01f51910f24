/** A Puppet server runs the module in JRuby. Its results must equal those of Ruby and of TypeScript. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { isIP } from 'node:net';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, test } from 'vitest';
import { ConsoleKey, newConsoleKey } from '../../src/console/people/console-key.ts';
import { answerRows, queryOfQuestion } from '../../src/orchestration/puppetdb/question-queries.ts';
import { QuestionSecret } from '../../src/orchestration/puppetdb/question-secret.ts';
import { extendedSuffix, steadySuffix, sumOfDigests } from '../../src/orchestration/reruns/index.ts';
import { encryptQuestions } from '../../src/relay/http/questions-route.ts';
import {
  extendedFactQueries,
  extendedFactsAt,
  factQueries,
  factsAt,
} from '../orchestration/puppetdb/support/measured-facts.ts';

const key = newConsoleKey();
const validKeys = [
  key,
  key.replaceAll('\n', '\r\n'),
  createPrivateKey(key).export({ type: 'sec1', format: 'pem' }),
];
const invalidKeys = [
  'text',
  createPublicKey(key).export({ type: 'spki', format: 'pem' }),
  generateKeyPairSync('ec', { namedCurve: 'secp256k1' }).privateKey.export({ type: 'pkcs8', format: 'pem' }),
];

const rows = fc.array(
  fc.dictionary(fc.string({ unit: 'binary' }), fc.jsonValue({ stringUnit: 'binary', maxDepth: 3 })),
  { maxLength: 3 },
);
const bodies = [
  '[{"numbers":[1,1.0,-0.0,1E3,0.1,9007199254740993,9223372036854775807,123456789012345678901234567890]}]',
  '[{"\\ud83d\\ude00":"\\u0000é","\\uffff":null,"\\ufffe":[null]}]',
  '[{"file":"a","line":1,"resource":"b","report_timestamp":"c","tags":["b","a"],"parameters":{"file":"kept"}}]',
  '[{"name":["uptime"],"value":1},{"name":false,"value":{"uptime":1}},{"path":[],"value":{"uptime":1}},{"facts.":{"uptime":1}}]',
  '[{"facts":{"href":"a","data":[1,null,{"name":"uptime","value":1}]}},{"facts":[]},{"path":["memory",0,"used"],"value":1}]',
  '[{"name":"gce","value":[1]},{"path":["ec2_metadata","info"],"value":1},{"name":"mountpoints","value":{"/":null,"filesystem":"zfs","size":1}}]',
  ...(await fc.sample(rows, { seed: 1, numRuns: 50 })).map((sample) => JSON.stringify(sample)),
];
/** HMAC hashes a key of more than 64 bytes first. */
const answers = [
  ...bodies.map((body) => ({ query: 'inventory {}', body })),
  ...factQueries.map(({ query, rowsOf }) => ({ query, body: JSON.stringify(rowsOf(factsAt(1))) })),
  ...extendedFactQueries.map(({ query, rowsOf }) => ({
    query,
    body: JSON.stringify(rowsOf(extendedFactsAt(1))),
  })),
  { query: 'resources {}', body: '[{"title":"uptime"}]' },
].map((answer, index) => ({ ...answer, id: `${index}`, secret: `é${'s'.repeat(31 + index)}` }));

const equal = (name: string, value: unknown): unknown => [name, '==', value];
const filterLabels = new Map<unknown, string>([
  [null, 'Member <<| |>>'],
  [
    [equal('tag', "it's é\n"), 'and', [equal('port', 80), 'or', ['title', '!=', true]]],
    "Member <<| tag == 'it\\'s é ' and (port == 80 or title != true) |>>",
  ],
  [
    [equal('db_Password', 'hunter2'), 'or', equal('options', { token: 'hunter2' })],
    'Member <<| db_Password == [redacted] or options == [redacted] |>>',
  ],
  [equal('url', 'https://admin:hunter2@db'), 'Member <<| url == [redacted] |>>'],
  [equal('tag', 'é'.repeat(200)), `Member <<| tag == '${'é'.repeat(111)}… |>>`],
]);
const modules = '/etc/puppetlabs/code/environments/production/modules';
const stackLabels = new Map<unknown, string>([
  [[], 'puppetdb_query()'],
  [
    [
      [`${modules}/util/functions/nodes.pp`, 2],
      [`${modules}/lb/manifests/functions/pool.pp`, 7],
      ['site.pp', 1],
    ],
    'puppetdb_query() at modules/lb/manifests/functions/pool.pp:7',
  ],
]);

const words = [
  'db-1.example.org',
  'abcdef.0123456789abcdef',
  '_ldap',
  5432,
  'db-1',
  'DB1',
  '192.0.2.7',
  '192.0.2.256',
  '192.0.2.07',
  '192.0.2',
];
const ipv6 = ['::1', '2001:DB8::7', '::ffff:192.0.2.7'];
const k3s = `K10${'9f'.repeat(32)}::`;
const tokens = [
  `${k3s}server:5d41402a`,
  `${k3s}node:5d41402a`,
  `${k3s}abcdef.0123456789abcdef`,
  'a/',
  'a=',
  '192.0.2.7/24',
  '/c2VjcmV0+dA==',
  '+a_b-c=',
  'a'.repeat(254),
  'a'.repeat(8_192),
];
const ordinary = [
  'futurestore future01.example.com future2000 strengths',
  '10.244.100.100 255.255.255.0 243.125 2001:db8::7 2001:db8:1234:5678:9abc:def0:1234:5678',
  createHash('shake256', { outputLength: 30_000 }).digest('base64'),
];
const unsafe = [
  '',
  '-rf',
  '..',
  'a'.repeat(8_193),
  '=a',
  'a/../b',
  '/..',
  ':::',
  '1:2',
  'user:password',
  k3s,
  `${k3s}server:`,
  `${k3s}0:0`,
  `${k3s}server:a:b`,
  `${k3s}server:a/../b`,
  'fe80::1%eth0',
  '::1/64',
  '[::1]',
  true,
  null,
  ['a'],
  -1,
  ...['a', `${k3s}server:a`, '192.0.2.7', '::1'].flatMap((valid) =>
    Array.from('\n\r\0 \'"`$;#&|(*%\\<,é', (mark) => valid + mark),
  ),
];

for (const [program, ...options] of [['ruby'], ['jruby', '--dev']] as const) {
  const isMissing = spawnSync('which', [program]).status !== 0;
  if (isMissing) console.warn(`SKIPPED: there is no ${program} on this machine (Debian: ${program})`);

  describe.skipIf(isMissing)(`in ${program}`, () => {
    let result: {
      readonly keySets: unknown;
      readonly digests: unknown;
      readonly labels: unknown;
      readonly placeholders: Record<string, string[]>;
      readonly unnoticed: unknown;
      readonly mistaken: unknown;
      readonly pieces: unknown;
      readonly accepted: unknown;
      readonly observed: unknown;
      readonly templates: unknown;
    };

    beforeAll(() => {
      const input = JSON.stringify({
        keys: [...validKeys, ...invalidKeys],
        answers,
        values: [...words, ...tokens, ...ipv6, ...unsafe],
        ordinary,
        filters: [...filterLabels.keys()],
        stacks: [...stackLabels.keys()],
      });
      const args = [...options, '--disable-gems', 'test/support/ruby/portable_code.rb'];
      result = JSON.parse(
        execFileSync(program, args, { input, encoding: 'utf8', env: { ...process.env, RUBYOPT: '' } }),
      ) as typeof result;
    });

    test("the console's realm has the console's public key", () => {
      expect(result.keySets).toEqual([
        ...validKeys.map(() => new ConsoleKey(key).keySet),
        ...invalidKeys.map(() => null),
      ]);
    });

    test('placeholders look like their type, sort in the order of their calls, and are found in any text', () => {
      const lists = Object.values(result.placeholders);
      expect(lists.map((list) => [...new Set(list.map((one) => isIP(one)))])).toEqual([
        [0],
        [0],
        [0],
        [4],
        [6],
      ]);
      for (const list of lists) {
        expect([...new Set(list)].sort()).toEqual(list);
        expect(new Set(list.map((one) => one.length)).size).toBe(1);
      }
      const [word, host, token, v4, v6] = lists.map((list) => list.at(-1));
      expect(result.pieces).toEqual(['é250.', word, ':', host, ':', token, ':', v4, ':', v6, '0']);
    });

    test('pieces of placeholders are found, and ordinary text is not taken for one', () => {
      expect([result.unnoticed, result.mistaken]).toEqual([[], []]);
    });

    test('hashes of placeholders are found, with reserved addresses and without repeating an effect', () => {
      expect(result.observed).toEqual([
        { repeatedWith: [expect.stringMatching(/^240\./)], computed: [false, true] },
        { repeatedWith: [expect.stringMatching(/^2001:db8:/)], computed: [false, true] },
        { repeatedWith: [], computed: [false, true] },
      ]);
    });

    test('a template with an effect is refused for the hash of a placeholder, and gets a warning for other such text', () => {
      expect(result.templates).toEqual([
        { isRefused: true, warnings: 0 },
        { isRefused: true, warnings: 0 },
        { isRefused: true, warnings: 0 },
        { isRefused: false, warnings: 1 },
        { isRefused: false, warnings: 1 },
      ]);
    });

    test('no value of a placeholder can add a line, a quote, an option or a command', () => {
      expect(result.accepted).toEqual({
        word: ['_ldap', 5432, 'db-1'],
        host: words,
        token: [...words, ...tokens],
        ipv4: ['192.0.2.7'],
        ipv6,
      });
    });

    test("labels show a collector's filter without secrets, and a query's caller", () => {
      expect(result.labels).toEqual([...filterLabels.values(), ...stackLabels.values()]);
    });

    test("the digests of PuppetDB's answers are those of the PuppetDB service", () => {
      const expected = answers.map(({ query, body, id, secret }) => {
        const digestOf = (key: string, understoodId: string): number => {
          const asked = queryOfQuestion(JSON.stringify({ query }), understoodId) ?? expect.fail();
          const found = answerRows(asked, JSON.parse(body), (row) =>
            new QuestionSecret(secret).rowDigest(key, row),
          );
          return sumOfDigests(found.map(({ digest }) => digest));
        };
        if (query === 'resources {}') return { digest: digestOf(id, id) };
        const question = id + extendedSuffix;
        const steadyId = question + steadySuffix;
        // The service of 0.5 notices only the last suffix.
        const digests = { steady: digestOf(steadyId, id + steadySuffix), full: digestOf(steadyId, steadyId) };
        return { question, digest: digests.full, digests };
      });
      expect(result.digests).toEqual(expected);
    });
  });
}

test('the PuppetDB service decrypts the questions that a relay encrypts', () => {
  const [secret, texts] = ['s'.repeat(32), ['{"query":"é"}', '{"type":"Sshkey"}']];
  const questions = encryptQuestions({ secret, texts });
  expect(
    questions.map(({ question, encrypted }) => new QuestionSecret(secret).decrypt(question, encrypted)),
  ).toEqual(texts);
});
