import { X509Certificate } from 'node:crypto';
import { expect, test } from 'vitest';
import { namesIn } from '../../../src/client/sealed/index.ts';
import { checkSigned, makeOperatorKey, signWork } from '../../../src/orchestration/work/index.ts';
import { issue, makeCa } from '../../support/certificates.ts';

const ops = makeOperatorKey();
const work = { kind: 'catalog', nodes: ['web1', 'web2'], untilMs: 2_000, id: 'c1', content: '{}' } as const;
const signed = signWork(work, 'ops', ops.privateKey);
const check = {
  kinds: ['catalog'],
  keys: { ops: ops.publicKey },
  node: 'web1',
  ownNames: ['web1', 'web3'],
  noop: false,
  nowMs: 1_000,
  isUsed: () => false,
} as const;

test('a signature is good for its nodes, until its end, once', () => {
  expect(checkSigned(signed, check)).toEqual(work);
  expect(checkSigned(signed, { ...check, node: 'web3' })).toBe('the signature is not valid for web3');
  expect(checkSigned(signed, { ...check, nowMs: 2_001 })).toBe(
    'the signature expired at 1970-01-01T00:00:02.000Z',
  );
  expect(checkSigned(signed, { ...check, isUsed: (id) => id === 'c1' })).toMatch(
    /^the signature was already used/,
  );
});

test('a server cannot hand a node what was signed for another one', async () => {
  const { cert } = await issue(await makeCa('agents'), { cn: 'web2', server: ['web2.example'] });
  expect(checkSigned(signed, { ...check, ownNames: namesIn(new X509Certificate(cert)) })).toBe(
    "the servers identify this node as web1, but the relay's profile names it web2 or web2.example",
  );
  expect(checkSigned(signed, { ...check, ownNames: [] })).toMatch(
    /confirm the name with orders.node in the relay's profile$/,
  );
});

test('a signature for --noop changes nothing', () => {
  const asked = signWork({ ...work, noop: true }, 'ops', ops.privateKey);
  expect(checkSigned(asked, check)).toBe('the signature is valid only with --noop');
  expect(checkSigned(asked, { ...check, noop: true })).toEqual({ ...work, noop: true });
});

test('a changed text, another key and an unknown one are refused', () => {
  const changed = { ...signed, text: signed.text.replace('web2', 'web3') };
  const other = signWork(work, 'ops', makeOperatorKey().privateKey);
  for (const wrong of [changed, other, { ...signed, signature: '' }])
    expect(checkSigned(wrong, check)).toBe(`the signature does not match the operator key "ops"`);
  for (const key of ['dev', '__proto__', 'toString'])
    expect(checkSigned({ ...signed, key }, check)).toBe(`the relay's profile has no operator key "${key}"`);
});

test('only an Ed25519 key signs', () => {
  expect(() => signWork(work, 'ops', 'x')).toThrow('the private key is not a PEM key');
  expect(() => signWork(work, 'ops', makeOperatorKey().publicKey)).toThrow('not the public key');
});
