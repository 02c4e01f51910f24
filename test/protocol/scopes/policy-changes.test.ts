import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  canonicalJson,
  meaningOfPolicies,
  policyChanges,
  type PolicyDocument,
  type RuleDocument,
} from '../../../src/protocol/scopes/index.ts';

const before: PolicyDocument = {
  realms: { puppet: { tls: { issuer: 'PEM', identity: 'cn' } }, old: {} },
  policies: {
    agent: [
      { allow: ['get', 'list'], on: ['a/**', 'b/**'] },
      { deny: ['get'], on: 'a/secret' },
    ],
    gone: [{ allow: ['get'], on: '**' }],
  },
  bindings: [{ realm: 'puppet', policies: ['agent', 'gone'] }, { policies: ['agent'] }],
};

describe('the changes between two documents', () => {
  test('are listed by realm, by rule and by binding, with their places', () => {
    const after: PolicyDocument = {
      realms: { puppet: { tls: { issuer: 'OTHER', identity: 'cn' } }, fresh: {} },
      policies: {
        agent: [
          { deny: ['get'], on: 'a/secret' },
          { allow: ['get'], on: ['a/**', 'b/**'] },
        ],
        fresh: [],
      },
      bindings: [{ policies: ['agent'] }, { realm: 'fresh', policies: ['fresh'] }],
    };
    expect(policyChanges(before, after)).toEqual([
      { kind: 'removed', place: 'realms.old', before: {} },
      {
        kind: 'changed',
        place: 'realms.puppet',
        before: before.realms['puppet'],
        after: after.realms['puppet'],
      },
      { kind: 'added', place: 'realms.fresh', after: {} },
      { kind: 'removed', place: 'policies.gone', before: before.policies['gone'] },
      {
        kind: 'removed',
        place: 'policies.agent[0]',
        before: { allow: ['get', 'list'], on: ['a/**', 'b/**'] },
      },
      { kind: 'added', place: 'policies.agent[1]', after: { allow: ['get'], on: ['a/**', 'b/**'] } },
      { kind: 'added', place: 'policies.fresh', after: [] },
      { kind: 'removed', place: 'bindings[0]', before: { realm: 'puppet', policies: ['agent', 'gone'] } },
      { kind: 'added', place: 'bindings[1]', after: { realm: 'fresh', policies: ['fresh'] } },
    ]);
  });

  test('leave out differences that have no effect on decisions', () => {
    const same: PolicyDocument = {
      bindings: [{ policies: ['agent', 'agent'] }, { policies: ['gone', 'agent'], realm: 'puppet' }],
      policies: {
        gone: [{ on: ['**'], allow: ['get'] }],
        agent: [
          { deny: ['get'], on: ['a/secret'] },
          { on: ['b/**', 'a/**'], allow: ['list', 'get', 'list'] },
        ],
      },
      realms: { old: {}, puppet: { tls: { identity: 'cn', issuer: 'PEM' } } },
    };
    expect(policyChanges(before, same)).toEqual([]);
  });

  test('turn the old rules into the new ones when they are applied', async () => {
    const rule: fc.Arbitrary<RuleDocument> = fc.constantFrom(
      { allow: ['get'], on: 'a' },
      { deny: ['get'], on: 'a' },
      { allow: ['list'], on: 'a' },
    );
    const rules = fc.array(rule, { maxLength: 6 });
    const asDocument = (agent: readonly RuleDocument[]): PolicyDocument => ({
      realms: {},
      policies: { agent },
      bindings: [],
    });
    const inOrder = (all: readonly unknown[]): string[] => all.map(canonicalJson).toSorted();
    await fc.assert(
      fc.property(rules, rules, (old, now) => {
        const changes = policyChanges(asDocument(old), asDocument(now));
        const left = inOrder(old);
        for (const change of changes) {
          if (change.kind === 'removed') left.splice(left.indexOf(canonicalJson(change.before)), 1);
          else left.push(canonicalJson(change.after));
        }
        expect(left.toSorted()).toEqual(inOrder(now));
        const [there, back] = [changes.length, policyChanges(asDocument(now), asDocument(old)).length];
        expect(there).toBe(back);
        expect(policyChanges(asDocument(now), asDocument(now.toReversed()))).toEqual([]);
      }),
      { numRuns: 500 },
    );
  });
});

describe('canonical JSON', () => {
  test('is the same text for equal data, whatever the order of the names', () => {
    const text = canonicalJson({ b: [{ d: 1, c: 'x' }], a: { 10: null, 9: true } });
    expect(canonicalJson({ a: { 9: true, 10: null }, b: [{ c: 'x', d: 1 }] })).toBe(text);
    expect(text).toBe('{"a":{"9":true,"10":null},"b":[{"c":"x","d":1}]}');
  });

  test('parses to the same data, even with names such as __proto__', async () => {
    await fc.assert(
      fc.property(fc.json(), (json) => {
        const data: unknown = JSON.parse(json);
        expect(JSON.stringify(JSON.parse(canonicalJson(data)))).toBe(canonicalJson(data));
        expect(canonicalJson(JSON.parse(canonicalJson(data)))).toBe(canonicalJson(data));
      }),
    );
    expect(canonicalJson(JSON.parse('{"b":1,"__proto__":{"a":2}}'))).toBe('{"__proto__":{"a":2},"b":1}');
  });
});

describe("the meaning of a server's policy file", () => {
  const pem = (body: string): string => `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----\n`;
  const usual = {
    issuer: pem('AA') + pem('BB'),
    crl: '/etc/crl.pem',
    keys: '{"keys":[{"x":"1"},{"x":"2"}]}',
    patterns: ['a', 'b'],
    admins: ['ann', 'bob'],
    keysMax: 5,
  };
  const meaningWith = (changes: Partial<typeof usual>): string => {
    const { issuer, crl, keys, patterns, admins, keysMax } = { ...usual, ...changes };
    return meaningOfPolicies({
      realms: {
        agents: { tls: { issuer, identity: 'cn', ...(crl !== '' && { crl }) } },
        ci: { jwt: { issuer: 'ci', audience: 'fs', algorithms: ['ES256'], identity: 'sub', keys } },
      },
      policies: { all: [...patterns.map((on) => ({ allow: ['get'], on })), { limit: { keys: keysMax } }] },
      bindings: admins.map((principal) => ({ realm: 'agents', principal, policies: ['all'] })),
    });
  };

  test.each([
    { issuer: `# the new CA\n${pem('B\r\nB')}${pem('AA')}` },
    { crl: '/srv/crl.pem' },
    { keys: '{ "keys": [{ "x": "2" }, { "x": "1" }] }\n' },
    { patterns: ['b', 'a'] },
    { admins: ['bob', 'ann'] },
  ])('is the same with %j', (changes) => expect(meaningWith(changes)).toBe(meaningWith({})));

  test.each([
    { issuer: pem('AA') },
    { crl: '' },
    { keys: '{"keys":[{"x":"1"}]}' },
    { keys: 'not JSON' },
    { patterns: ['a'] },
    { admins: ['ann'] },
    { keysMax: 6 },
  ])('differs with %j', (changes) => expect(meaningWith(changes)).not.toBe(meaningWith({})));
});
