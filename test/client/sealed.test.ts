import 'reflect-metadata';
import { X509Certificate } from 'node:crypto';
import * as x509 from '@peculiar/x509';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { bytesOf, jsonOf, textOf, TimedOutError } from '../../src/client/index.ts';
import type { Client } from '../../src/client/index.ts';
import { awaitReadableAnswer } from '../../src/client/opened-values.ts';
import { sealsWith } from '../../src/client/seal-files.ts';
import type { GeneralJwe } from '../../src/client/sealed/envelopes.ts';
import { FuturestoreError, sealedContentType } from '../../src/protocol/index.ts';
import type { AnswerBody, Future } from '../../src/protocol/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import { makeRevocationList } from '../store/gateway/certificates.ts';
import { issue, makeCa } from '../support/certificates.ts';
import type { IssuedCertificate, IssueOptions, TestCa } from '../support/certificates.ts';
import { Site } from '../relay/support/site.ts';

let site: Site;
let db1: Client;
let keys = 0;

const secret = 'correct horse battery staple';
const newKey = (): string => `nodes/db1/out/password${(keys += 1)}`;

const clientOf = (certificate: IssuedCertificate): Client =>
  site.connect({ ...certificate, readersCa: site.agentCa.cert });

/** A node whose relay has put its certificate into the store. */
const node = async (cn: string, options: Partial<IssueOptions> = {}): Promise<Client> => {
  const certificate = await site.certificateOf(cn, options);
  await db1.resolve(certificateKey(cn), certificate.cert, { supersede: true });
  return clientOf(certificate);
};

const present = async (client: Client, key: string, asStored = false): Promise<Future> => {
  const future = await client.get(key, { asStored });
  if (future === undefined) throw new Error(`there is no ${key}`);
  return future;
};
const stored = (key: string): Promise<Future> => present(db1, key, true);
const read = async (client: Client, key: string): Promise<string> => textOf(await present(client, key));

beforeAll(async () => {
  site = await Site.start();
  db1 = clientOf(await site.certificateOf('db1'));
});
afterAll(() => site.close());

describe('a sealed value', () => {
  test('is plain for its readers, with RSA and EC keys, however they read it', async () => {
    const [web1, web2] = [await node('web1'), await node('web2', { rsaBits: 2048 })];
    const key = newKey();
    const waiting = web2.await(key, { timeoutMs: 20_000 });
    const result = await db1.resolve(key, { json: { password: secret } }, { sealedFor: ['web1', 'web2'] });
    expect(result).toMatchObject({ generation: 1, unchanged: false, sealedFor: ['web1', 'web2'] });
    expect(jsonOf(await waiting)).toEqual({ password: secret });
    for (const reader of [web1, web2]) {
      const future = await reader.get(key);
      expect(future).toMatchObject({ contentType: 'application/json', sensitive: true, generation: 1 });
      expect(future?.sealed).toEqual({ for: ['web1', 'web2'] });
      for await (const event of reader.subscribe(key)) {
        if (event.kind === 'future') expect(jsonOf(event.future)).toEqual({ password: secret });
        if (event.kind === 'caught_up') break;
      }
      const [matching] = await reader.awaitMany(key.replace('db1', '*'), { timeoutMs: 20_000 });
      expect(matching && jsonOf(matching)).toEqual({ password: secret });
    }
  });

  // Promise: sealed-values
  test('is nowhere in what the server has', async () => {
    await node('web1');
    const key = newKey();
    await db1.resolve(key, secret, { sealedFor: 'web1' });
    const { value = new Uint8Array(), contentType, sensitive } = await stored(key);
    expect({ contentType, sensitive }).toEqual({ contentType: sealedContentType, sensitive: true });
    const text = Buffer.from(value).toString();
    expect(text).toMatch(/^\{"about":"Futurestore: a value that only web1 can open"/);
    const parts = [text, ...text.split('"').map((part) => Buffer.from(part, 'base64url').toString('latin1'))];
    expect(parts.filter((part) => part.includes(secret))).toEqual([]);
  });

  test('shows others who its readers are, and never gives them a wrong value', async () => {
    await node('web1');
    const web3 = await node('web3');
    const key = newKey();
    await db1.resolve(key, secret, { sealedFor: ['web1'] });
    const future = await present(web3, key);
    for (const read of [bytesOf, textOf, jsonOf])
      expect(() => read(future)).toThrow(
        expect.objectContaining({
          code: 'SEALED',
          message: `${key} is sealed for web1, and not for web3: add it to the readers, and ask agents:db1 to publish it again`,
        }) as Error,
      );
    // The producer keeps nothing with which it could be read again.
    expect(() => textOf(future)).toThrow('sealed for web1');
    expect((await db1.get(key))?.sealed?.problem).toContain('and not for db1');
  });

  test('is awaited until it is sealed for the waiting client', async () => {
    await node('web1');
    const late = await node('late1');
    const key = newKey();
    const give = (...sealedFor: string[]) => db1.resolve(key, secret, { sealedFor, supersede: true });
    await give('web1');
    await expect(late.await(key, { timeoutMs: 100 })).rejects.toMatchObject({
      code: 'TIMED_OUT',
      message: expect.stringContaining(`timed out: ${key} is sealed for web1, and not for late1`) as string,
    });
    const waiting = late.await(key, { timeoutMs: 20_000 });
    const other = newKey();
    const any = late.await({ anyOf: [key, other] }, { timeoutMs: 20_000 });
    await db1.resolve(other, 'plain');
    expect(await any).toMatchObject({ alternative: 1, futures: [{ key: other }] });
    await give('web1', 'late1');
    expect(textOf(await waiting)).toBe(secret);
  });

  test('stays as it is when it is given again, and is sealed anew for other readers', async () => {
    await node('web1');
    const key = newKey();
    const give = (value: string, ...sealedFor: string[]) =>
      db1.resolve(key, value, { sealedFor, supersede: true });
    expect(await give(secret, 'web1')).toMatchObject({ generation: 1, unchanged: false });
    const before = await stored(key);
    expect(await give(secret, 'web1')).toMatchObject({ generation: 1, unchanged: true });
    expect((await stored(key)).value).toEqual(before.value);
    expect(await give('another', 'web1')).toMatchObject({ generation: 2 });
    expect(await give(secret, 'web1')).toMatchObject({ generation: 3 });
    const web4 = await node('web4');
    expect(await give(secret, 'web1', 'web4')).toMatchObject({ generation: 4, sealedFor: ['web1', 'web4'] });
    expect(await read(web4, key)).toBe(secret);
    // web4 gets another key. Only a new seal is for that one.
    const renewed = await node('web4');
    expect((await renewed.get(key))?.sealed?.problem).toContain('but for an earlier key of web4');
    expect(await give(secret, 'web1', 'web4')).toMatchObject({ generation: 5 });
    expect(await read(renewed, key)).toBe(secret);
    // Without `supersede`, a fresh value stays.
    await expect(db1.resolve(key, 'other', { sealedFor: ['web1'] })).rejects.toMatchObject({
      code: 'ALREADY_SETTLED',
    });
  });

  // Promise: sealed-values
  test('can be opened only under its key and in its generation', async () => {
    const web1 = await node('web1');
    const [key, other] = [newKey(), newKey()];
    await db1.resolve(key, secret, { sealedFor: ['web1'] });
    const { value = new Uint8Array(), contentType } = await stored(key);
    await db1.resolve(other, value, { contentType });
    expect((await web1.get(other))?.sealed?.problem).toContain(`was sealed for generation 1 of ${key}`);
    await db1.resolve(key, 'newer', { supersede: true, sealedFor: ['web1'] });
    await db1.resolve(key, value, { contentType, supersede: true });
    await expect(read(web1, key)).rejects.toThrow(
      `was sealed for generation 1 of ${key}, but is stored in generation 3`,
    );
    // Nor can somebody change the part that names the place.
    const jwe = JSON.parse(Buffer.from(value).toString()) as { protected: string };
    const label = JSON.parse(Buffer.from(jwe.protected, 'base64url').toString()) as object;
    const forged = Buffer.from(JSON.stringify({ ...label, key: other, generation: 2 })).toString('base64url');
    const changed = Buffer.from(JSON.stringify({ ...jwe, protected: forged }));
    await db1.resolve(other, changed, { contentType, supersede: true });
    expect((await web1.get(other))?.sealed?.problem).toContain('that has been tampered with');
    await db1.resolve(other, '{}', { contentType, supersede: true });
    expect((await web1.get(other))?.sealed?.problem).toContain('damaged');
  });

  test.each<[string, (jwe: GeneralJwe) => object]>([
    ['a recipient that is null', (jwe) => ({ recipients: [null, ...jwe.recipients] })],
    [
      'a generation that is no number',
      () => ({ protected: btoa('{"key":"a","generation":{"toString":0},"for":[],"cty":""}') }),
    ],
    // Each would cost an operation with the private key, and thousands fit into a value.
    [
      'a wrong recipient for the same reader before the right one',
      ({ recipients }) => ({ recipients: [{ ...recipients[0], encrypted_key: 'AAAA' }, ...recipients] }),
    ],
  ])('with %s is reported as a problem, without throwing', async (_, change) => {
    const certificate = await site.certificateOf('web1');
    await db1.resolve(certificateKey('web1'), certificate.cert, { supersede: true });
    const key = newKey();
    await db1.resolve(key, secret, { sealedFor: ['web1'] });
    const jwe = JSON.parse(Buffer.from((await stored(key)).value ?? []).toString()) as GeneralJwe;
    const value = Buffer.from(JSON.stringify({ ...jwe, ...change(jwe) }));
    const future = await sealsWith({ ca: '', ...certificate }).open({ ...(await stored(key)), value });
    expect(future.sealed?.problem).toMatch(/has a damaged sealed value|has been tampered with/);
  });

  test('fits a key that is pending, rejected, expired or was deleted', async () => {
    const web1 = await node('web1');
    const key = newKey();
    const give = () => db1.resolve(key, secret, { sealedFor: ['web1'] });

    await db1.declare(key);
    expect(await give()).toMatchObject({ generation: 1 });
    expect(await read(web1, key)).toBe(secret);
    await db1.reject(key, { supersede: true });
    expect(await give()).toMatchObject({ generation: 3 });
    expect(await read(web1, key)).toBe(secret);
    await db1.delete(key);
    expect(await give()).toMatchObject({ generation: 4 });
    expect(await read(web1, key)).toBe(secret);
    await db1.touch(key, 1_000);
    site.passes(2_000);
    expect(await give()).toMatchObject({ generation: 5 });
    expect(await read(web1, key)).toBe(secret);
    await expect(db1.resolve(key, 'x', { sealedFor: ['web1'], ifAbsent: true })).rejects.toMatchObject({
      code: 'PRECONDITION_FAILED',
    });
    const fresh = newKey();
    for (const condition of [{ ifRevision: 7 }, { ifGeneration: 2 }])
      await expect(db1.resolve(fresh, secret, { sealedFor: ['web1'], ...condition })).rejects.toMatchObject({
        code: 'PRECONDITION_FAILED',
      });
    await db1.resolve(fresh, secret, { sealedFor: ['web1'], ifAbsent: true, ttlMs: 60_000 });
    expect((await stored(fresh)).expiresAtMs).toBeDefined();
  });

  test('of two producers at the same time, one wins, and the readers can open it', async () => {
    const web1 = await node('web1');
    const db2 = await node('db2');
    const key = newKey();
    const given = await Promise.allSettled(
      [db1, db2, db1, db2].map((client, at) => client.resolve(key, `value ${at}`, { sealedFor: ['web1'] })),
    );
    const won = given.findIndex(({ status }) => status === 'fulfilled');
    expect(given.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    expect(await read(web1, key)).toBe(`value ${won}`);
  });
});

describe('an await of several values that are sealed for others', () => {
  const awaited = (...futures: object[]): AnswerBody => ({
    kind: 'awaited',
    alternative: 0,
    futures: futures as Future[],
  });
  const closed = (key: string): object => ({
    key,
    generation: 1,
    sealed: { for: [], problem: `${key} is for others` },
  });
  const open = (key: string): object => ({ key, generation: 2 });

  test('leaves no request behind when it ends', async () => {
    const signals: AbortSignal[] = [];
    let give: (body: AnswerBody) => void;
    const given = new Promise<AnswerBody>((resolve) => (give = resolve));
    const content = { kind: 'await', alternatives: [['a'], ['b']] } as const;
    await awaitReadableAnswer(awaited(closed('a')), content, ({ alternatives, leastGeneration }, signal) => {
      if (alternatives[0]?.[0] === 'a') return given;
      if (leastGeneration === undefined) return Promise.resolve(awaited(closed('b')));
      signals.push(signal);
      give(awaited(open('a')));
      return new Promise(() => undefined);
    });
    expect(signals.map(({ aborted }) => aborted)).toEqual([true]);
  });

  test('starts again if the store goes back while it waits for the next generation', async () => {
    const content = { kind: 'await', alternatives: [['a']] } as const;
    const answer = await awaitReadableAnswer(awaited(closed('a')), content, ({ leastGeneration }) =>
      leastGeneration === undefined
        ? Promise.resolve(awaited(open('a')))
        : Promise.reject(new FuturestoreError('PRECONDITION_FAILED', 'the store has gone back')),
    );
    expect(answer).toEqual(awaited(open('a')));
  });

  test('names the one that is still for others when its time is over', async () => {
    const content = { kind: 'await', alternatives: [['a', 'b']] } as const;
    const waiting = awaitReadableAnswer(
      awaited(closed('a'), closed('b')),
      content,
      ({ alternatives, leastGeneration }) => {
        if (leastGeneration === undefined) return Promise.resolve(awaited(open('a'), closed('b')));
        return alternatives[0]?.[0] === 'a'
          ? Promise.resolve(awaited(open('a')))
          : Promise.reject(new TimedOutError('late', false));
      },
    );
    await expect(waiting).rejects.toThrow('the await has timed out: b is for others');
  });
});

describe('a reader counts only by a certificate', () => {
  const refused = async (cn: string, certificate: string): Promise<string> => {
    await db1.resolve(certificateKey(cn), certificate, { supersede: true });
    const key = newKey();
    const error: unknown = await db1.resolve(key, secret, { sealedFor: [cn] }).catch((one: unknown) => one);
    expect(error).toMatchObject({ code: 'SEALED' });
    expect(await db1.get(key)).toBeUndefined();
    return String(error);
  };

  // Promise: sealed-values
  test('of the right authority, for its own name, and within its dates', async () => {
    expect(await refused('web1', (await issue(await makeCa('agents'), { cn: 'web1' })).cert)).toContain(
      'the certificate of web1 was not signed by a CA that this producer trusts',
    );
    expect(await refused('web1', (await site.certificateOf('server-1')).cert)).toContain('is for server-1');
    expect(await refused('web1', (await site.certificateOf('web1', { fromDays: -5 })).cert)).toContain(
      'has expired',
    );
    expect(await refused('web1', site.agentCa.cert)).toContain('is for agents');
    expect(await refused('web1', 'no certificate')).toContain('is not in the store');
  });

  test('that no revocation list names', async () => {
    const { cert } = await site.certificateOf('web7');
    await db1.resolve(certificateKey('web7'), cert);
    const { certificate, keys: own } = site.agentCa;
    const revoked = [new X509Certificate(cert).serialNumber];
    const list = await makeRevocationList({ certificate, key: own.privateKey }, { revoked });
    const careful = site.connect({
      ...(await site.certificateOf('db1')),
      readersCa: `${site.agentCa.cert}\n${list}`,
    });
    await expect(careful.resolve(newKey(), secret, { sealedFor: ['web7'] })).rejects.toThrow(
      'the certificate of web7 is revoked',
    );
    await node('web8');
    await careful.resolve(newKey(), secret, { sealedFor: ['web8'] });
  });

  test('that no list of its own CA names, whatever another CA of that name has revoked', async () => {
    // Puppet's CAs often have the same name, and each counts its serial numbers from 1.
    const [earlier, present] = [await makeCa('Puppet CA'), await makeCa('Puppet CA')];
    const { cert } = await issue(present, { cn: 'web9' });
    await db1.resolve(certificateKey('web9'), cert);
    const revoked = [new X509Certificate(cert).serialNumber];
    const giveWithListOf = async ({ certificate, keys: own }: TestCa) => {
      const list = await makeRevocationList({ certificate, key: own.privateKey }, { revoked });
      const producer = site.connect({
        ...site.agent,
        readersCa: [earlier.cert, present.cert, list].join('\n'),
      });
      return producer.resolve(newKey(), secret, { sealedFor: ['web9'] });
    };
    expect(await giveWithListOf(earlier)).toMatchObject({ sealedFor: ['web9'] });
    await expect(giveWithListOf(present)).rejects.toThrow('the certificate of web9 is revoked');
  });

  test('whose CA was renewed for the same key, also if the expired copy comes first', async () => {
    const ca = await makeCa('renewed');
    const expired = await x509.X509CertificateGenerator.createSelfSigned({
      name: ca.certificate.subject,
      notBefore: new Date('2020-01-01'),
      notAfter: new Date('2021-01-01'),
      signingAlgorithm: { name: 'ECDSA', hash: 'SHA-256' },
      keys: ca.keys,
      extensions: ca.certificate.extensions,
    });
    await db1.resolve(certificateKey('web10'), (await issue(ca, { cn: 'web10' })).cert);
    const giveWith = (...copies: string[]) =>
      site
        .connect({ ...site.agent, readersCa: copies.join('\n') })
        .resolve(newKey(), secret, { sealedFor: ['web10'] });
    await expect(giveWith(expired.toString('pem'))).rejects.toThrow('a CA whose certificate has expired');
    expect(await giveWith(expired.toString('pem'), ca.cert)).toMatchObject({ sealedFor: ['web10'] });
  });

  test('that servers accept, though the clock of its CA is ahead', async () => {
    const minutes = 1 / (24 * 60);
    await node('ahead1', { role: 'ahead' });
    const { cert } = await site.certificateOf('ahead2', { role: 'ahead', fromDays: 4 * minutes });
    await db1.resolve(certificateKey('ahead2'), cert);
    expect(await db1.resolve(newKey(), secret, { sealedFor: ['role=ahead'] })).toMatchObject({
      sealedFor: ['ahead1', 'ahead2'],
    });
    const early = await site.certificateOf('ahead3', { fromDays: 60 * minutes });
    expect(await refused('ahead3', early.cert)).toContain('is not valid yet');
  });

  test('whose CA is not revoked by the one above it', async () => {
    const [root, own] = [await makeCa('root'), await makeCa('intermediate')];
    const certificate = await x509.X509CertificateGenerator.create({
      subject: own.certificate.subject,
      issuer: root.certificate.subject,
      notBefore: own.certificate.notBefore,
      notAfter: own.certificate.notAfter,
      signingAlgorithm: { name: 'ECDSA', hash: 'SHA-256' },
      publicKey: own.keys.publicKey,
      signingKey: root.keys.privateKey,
      extensions: own.certificate.extensions,
    });
    await db1.resolve(certificateKey('web11'), (await issue(own, { cn: 'web11' })).cert);
    const giveWith = async (...revoked: string[]) => {
      const list = await makeRevocationList({ ...root, key: root.keys.privateKey }, { revoked });
      const readersCa = [certificate.toString('pem'), root.cert, list].join('\n');
      return site.connect({ ...site.agent, readersCa }).resolve(newKey(), secret, { sealedFor: ['web11'] });
    };
    expect(await giveWith()).toMatchObject({ sealedFor: ['web11'] });
    await expect(giveWith(certificate.serialNumber)).rejects.toThrow('was signed by a revoked CA');
  });

  test('that says the role, whatever the store says', async () => {
    const shop1 = await node('shop1', { role: 'shop' });
    const shop2 = await node('shop2', { role: 'shop' });
    await node('other1', { role: 'other' });
    // A stolen server puts its own certificate there, and one that has the role but is of another authority.
    await db1.resolve(certificateKey('evil1'), (await site.certificateOf('server-1')).cert);
    const foreign = await issue(await makeCa('agents'), { cn: 'evil2', role: 'shop' });
    await db1.resolve(certificateKey('evil2'), foreign.cert);
    const key = newKey();
    const give = () => db1.resolve(key, secret, { sealedFor: ['role=shop'], supersede: true });
    expect(await give()).toMatchObject({ sealedFor: ['shop1', 'shop2'] });
    for (const reader of [shop1, shop2]) expect(await read(reader, key)).toBe(secret);
    expect(await give()).toMatchObject({ unchanged: true });
    const shop3 = await node('shop3', { role: 'shop' });
    expect((await shop3.get(key))?.sealed?.problem).toContain(
      'is sealed for shop1 and shop2, and not for shop3',
    );
    expect(await give()).toMatchObject({ generation: 2, sealedFor: ['shop1', 'shop2', 'shop3'] });
    expect(await read(shop3, key)).toBe(secret);
  });

  test('a role without a valid certificate is refused with the reason of each node', async () => {
    const expired = await site.certificateOf('gone1', { role: 'gone', fromDays: -5 });
    const foreign = await issue(await makeCa('others'), { cn: 'gone2', role: 'gone' });
    await db1.resolve(certificateKey('gone1'), expired.cert);
    await db1.resolve(certificateKey('gone2'), foreign.cert);
    await expect(db1.resolve(newKey(), secret, { sealedFor: ['role=gone'] })).rejects.toThrow(
      /the certificate of gone1 has expired.*; the certificate of gone2 was not signed by a CA/,
    );
  });

  test.each([
    [[], 'name at least one'],
    [['role=nobody'], 'no certificate in the store matches role=nobody'],
    [['colour=red'], 'is not a valid reader selector'],
    [['web 1'], 'is not a valid reader:'],
    [['never'], 'the certificate of never is not in the store'],
  ])('wrong readers are refused: %j', async (sealedFor, problem) => {
    const key = newKey();
    await expect(db1.resolve(key, secret, { sealedFor })).rejects.toThrow(problem);
    expect(await db1.get(key)).toBeUndefined();
  });

  test('a value that is too long with its readers is refused, with the reason', async () => {
    await node('web1');
    const key = newKey();
    await expect(db1.resolve(key, 'a'.repeat(900_000), { sealedFor: ['web1'] })).rejects.toMatchObject({
      code: 'VALUE_TOO_LARGE',
      message: expect.stringContaining('when sealed (readers: 1)') as string,
    });
    expect(await db1.get(key)).toBeUndefined();
  });

  test('a batch refuses it, so that nothing is written in the clear', async () => {
    const options: object = { sealedFor: ['web1'] };
    await expect(db1.batch((batch) => batch.resolve(newKey(), secret, options))).rejects.toThrow(
      'cannot be in a batch',
    );
  });
});
