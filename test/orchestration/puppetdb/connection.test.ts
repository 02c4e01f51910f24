import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { Connection } from '../../../src/orchestration/puppetdb/connection.ts';
import type { PuppetDbOptions } from '../../../src/orchestration/puppetdb/connection.ts';
import { parsePuppetDbUrl, PuppetDb, readTlsFiles } from '../../../src/orchestration/puppetdb/index.ts';
import { issue, makeCa } from '../../support/certificates.ts';
import { MockPuppetDb } from './support/mock-puppet-db.ts';

const { signal } = new AbortController();
const path = '/pdb/meta/v1/server-time';
const ends: (() => unknown)[] = [];

afterEach(async () => {
  for (const end of ends.splice(0).toReversed()) await end();
});

const mocked = async (...tls: Parameters<typeof MockPuppetDb.start>): Promise<MockPuppetDb> => {
  const mock = await MockPuppetDb.start(...tls);
  ends.push(() => mock.close());
  return mock;
};

const connected = (mock: MockPuppetDb, options: Partial<PuppetDbOptions> = {}): Connection => {
  const connection = new Connection({ url: mock.url, tls: () => ({}), ...options });
  ends.push(() => connection.close());
  return connection;
};

describe("the question service's requests", () => {
  const question = { kind: 'question', query: 'nodes {}' } as const;
  /** Responds with the status that `statusOf` returns, or not at all. */
  const instance = async (
    statusOf: (body: object) => number | undefined,
  ): Promise<{ url: URL; bodies: object[] }> => {
    const [mock, bodies] = [await mocked(), [] as object[]];
    mock.trouble = (request, response) =>
      void json(request).then((body) => {
        bodies.push(body as object);
        const status = statusOf(body as object);
        if (status !== undefined)
          response.writeHead(status).end(status === 400 ? "Unsupported query parameter 'timeout'" : '[]');
      });
    return { url: mock.url, bodies };
  };
  const clientOf = (first: { url: URL }, second?: { url: URL }, timeoutMs = 30_000): PuppetDb => {
    const puppetDb = new PuppetDb({
      url: first.url,
      otherUrls: second ? [second.url] : [],
      tls: () => ({}),
      timeoutMs,
    });
    ends.push(() => puppetDb.close());
    return puppetDb;
  };

  test('name their origin, and have a timeout until PuppetDB refuses it', async () => {
    const old = await instance((body) => ('timeout' in body ? 400 : 200));
    const puppetDb = clientOf(old);
    for (const _ of [1, 2]) expect(await puppetDb.send(question, signal)).toEqual([]);
    const plain = { query: 'nodes {}', origin: 'futurestore' };
    expect(old.bodies).toEqual([{ ...plain, timeout: 30 }, plain, plain]);
  });

  test('go to the next instance while the first one fails, and report all failures', async () => {
    const statuses = { first: 503, second: 200 };
    const [first, second] = [await instance(() => statuses.first), await instance(() => statuses.second)];
    const puppetDb = clientOf(first, second);
    for (const _ of [1, 2]) await puppetDb.send(question, signal);
    expect([first.bodies.length, second.bodies.length]).toEqual([1, 2]);
    statuses.second = 500;
    await expect(puppetDb.send(question, signal)).rejects.toThrow(/status 503.*; .*status 500/);
    statuses.first = 200;
    expect(await puppetDb.send(question, signal)).toEqual([]);
  });

  test('are not sent to the next instance if a question is slow, but if a poll is', async () => {
    const puppetDb = clientOf(await instance(() => undefined), await instance(() => undefined), 50);
    await expect(puppetDb.send(question, signal)).rejects.toThrow(/^[^;]*did not respond[^;]*$/);
    await expect(puppetDb.send({ ...question, kind: 'poll' }, signal)).rejects.toThrow(
      /did not respond.*; .*did not respond/,
    );
  });
});

describe('a failed request', () => {
  test.each([
    [
      400,
      "Can't extract unknown field",
      /refused the request \(HTTP status 400\): Can't extract unknown field$/,
    ],
    [401, '', /denied access to this certificate \(HTTP status 401\): add its name to PuppetDB's certif/],
    [403, 'Permission denied\n', /denied access to this certificate \(HTTP status 403\): Permission denied$/],
    [404, '', /check that the URL points to PuppetDB$/],
    [500, 'x'.repeat(10_000), /HTTP status 500\): x{300}$/],
    [200, '[{"certname":', /broke off its response: the query probably timed out$/],
    [200, '<html>', /did not respond with JSON: check that the URL points to PuppetDB$/],
  ])('reports the HTTP error: %i %s', async (status, text, message) => {
    const mock = await mocked();
    mock.trouble = (_, response) => response.writeHead(status).end(text);
    await expect(connected(mock).ask(path, signal)).rejects.toThrow(message);
  });

  test('reports a timeout or an oversized response', async () => {
    const mock = await mocked();
    mock.trouble = () => undefined;
    await expect(connected(mock, { timeoutMs: 50 }).ask(path, signal)).rejects.toThrow(
      /did not respond within 0.05 s$/,
    );
    mock.trouble = (_, response) => response.end('"0123456789"');
    await expect(connected(mock, { answerBytesMax: 10 }).ask(path, signal)).rejects.toThrow(
      /sent a response larger than 10 bytes$/,
    );
    expect((await connected(mock, { answerBytesMax: 12 }).ask(path, signal)).json).toBe('0123456789');
  });

  test('reports a refused connection', async () => {
    const mock = await MockPuppetDb.start();
    const connection = connected(mock);
    await mock.close();
    await expect(connection.ask(path, signal)).rejects.toThrow(/is not listening: connection refused$/);
  });

  test.each([
    ['[{}]', /certname must be a string$/],
    ['[{"certname":"a","report_timestamp":"soon"}]', /report_timestamp must be a timestamp$/],
    ['{}', /it must be a list$/],
    ['[1]', /a result must be an object$/],
  ])('reports a malformed response: %s', async (text, message) => {
    const mock = await mocked();
    mock.trouble = (_, response) => response.setHeader('x-records', 1).end(text);
    const puppetDb = new PuppetDb({ url: mock.url, tls: () => ({}) });
    ends.push(() => puppetDb.close());
    await expect(puppetDb.nodes('*', signal)).rejects.toThrow(message);
  });
});

test('the reports of many nodes are queried in batches', async () => {
  const mock = await mocked();
  const nodes = Array.from({ length: 600 }, (_, index) => `web${index}`);
  for (const node of nodes) mock.run(node);
  const puppetDb = new PuppetDb({ url: mock.url, tls: () => ({}) });
  ends.push(() => puppetDb.close());
  const reports = await puppetDb.reports(nodes, 0, signal);
  expect(reports.map(({ node }) => node).toSorted()).toEqual(nodes.toSorted());
  expect(mock.asked).toEqual(['reports from 0', 'reports from 0', 'reports from 0']);
});

describe('certificates', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-puppetdb-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const [ca, other] = await Promise.all([makeCa('puppet'), makeCa('other')]);
  const server = await issue(ca, { cn: 'puppetdb', server: ['127.0.0.1'] });
  const file = (name: string, text: string): string => {
    const place = join(directory, name);
    writeFileSync(place, text);
    return place;
  };
  const filesOf = async (from: typeof ca): Promise<Parameters<typeof readTlsFiles>[0]> => {
    const { cert, key } = await issue(from, { cn: 'futurestore', client: true });
    return {
      ca: file('ca.pem', ca.cert),
      certificate: file(`${from.name}.pem`, cert),
      key: file(`${from.name}.key`, key),
    };
  };
  const strict = { ...server, ca: ca.cert, requestCert: true, rejectUnauthorized: true };

  test('are verified in both directions', async () => {
    const mock = await mocked(strict);
    const right = await filesOf(ca);
    const ask = (files: typeof right): Promise<unknown> =>
      connected(mock, { tls: () => readTlsFiles(files) }).ask(path, signal);
    await expect(ask(right)).resolves.toMatchObject({ json: { server_time: expect.any(String) as string } });
    await expect(ask(await filesOf(other))).rejects.toThrow(/pass a certificate from the Puppet CA/);
    await expect(ask({ ca: file('ca.pem', ca.cert) })).rejects.toThrow(
      /pass a certificate from the Puppet CA/,
    );
    await expect(ask({ ...right, ca: file('other.pem', other.cert) })).rejects.toThrow(
      /specify the CA with --ca$/,
    );
  });

  test('must be valid PEM files of the right kind', async () => {
    const { certificate = '', key = '' } = await filesOf(ca);
    expect(() => readTlsFiles({ certificate })).toThrow(/must be specified together$/);
    expect(() => readTlsFiles({ certificate: key, key })).toThrow(/has no certificate, but a private key/);
    expect(() => readTlsFiles({ ca: join(directory, 'none') })).toThrow(/^there is no file .*none$/);
  });
});

test('an invalid URL is refused without quoting its password', () => {
  expect(parsePuppetDbUrl('https://puppetdb.example.com:8081').host).toBe('puppetdb.example.com:8081');
  for (const wrong of [
    'puppetdb:8081',
    'https://',
    'https://a:secret@b',
    'http://a/pdb/query/v4',
    'http://a?b',
  ]) {
    expect(() => parsePuppetDbUrl(wrong)).toThrow(/^the PuppetDB URL must/);
    expect(() => parsePuppetDbUrl(wrong)).not.toThrow(/secret/);
  }
});
