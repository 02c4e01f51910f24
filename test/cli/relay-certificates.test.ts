import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { relayCertificateWatch } from '../../src/cli/daemons/relay-certificates.ts';
import { certificateFacts } from '../../src/lib/certificates/index.ts';
import { createAuthority, issueLeaf } from '../../src/lib/issuing/index.ts';
import { dayMs } from '../../src/lib/values/index.ts';
import { ownCertificate } from '../../src/relay/index.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);

const init = async (name: string, atMs: number): Promise<void> => {
  await initCluster({ directory: at(name), servers: 1, hosts: [], basePort: 7421, nowMs: atMs });
  await runCommand(['cert', 'web1', '--dir', at(name)], { now: () => atMs });
};

beforeEach(async () => {
  directory = temporaryDirectory();
  await init('cluster', nowMs);
});
afterEach(() => directory.remove());

/** A relay whose certificate has three days left. */
const start = () => {
  const state = { nowMs, renewals: 0, errors: [] as object[] };
  const watch = relayCertificateWatch({
    profile: at('cluster/agents/web1.yaml'),
    logger: { warn() {}, error: (fields) => void state.errors.push(fields) },
    now: () => state.nowMs,
    onRenewed: () => (state.renewals += 1),
  });
  const warnings = (): string => (watch.check(), watch.warnings.join());
  expect(warnings()).toBe('');
  state.nowMs = (watch.inUse[0]?.facts.untilMs ?? 0) - 3 * dayMs;
  expect(warnings()).toContain('expires at');
  return { state, warnings };
};

const renew = (atMs: number, ...options: string[]) =>
  runCommand(['cert', 'renew', 'web1', ...options, '--dir', at('cluster')], { now: () => atMs });

test('a renewal without its key does not end the warning, and the complete one is presented at once', async () => {
  const { state, warnings } = start();
  const key = at('cluster/agents/web1.key');
  const oldKey = readFileSync(key);
  await renew(state.nowMs, '--new-key');
  const newKey = readFileSync(key);
  writeFileSync(key, oldKey);
  for (const _ of [1, 2]) expect(warnings()).toContain('expires at');
  expect(state).toMatchObject({ renewals: 0, errors: [{ problem: expect.stringContaining('the key') }] });
  expect(ownCertificate(at('cluster/agents/web1.yaml')), 'it is not published').toBeUndefined();
  writeFileSync(key, newKey);
  for (const _ of [1, 2]) expect(warnings()).toBe('');
  expect(state.renewals).toBe(1);
  expect(ownCertificate(at('cluster/agents/web1.yaml'))).toContain('BEGIN CERTIFICATE');
});

test('a renewal is presented only once it is valid', async () => {
  const { state, warnings } = start();
  await renew(state.nowMs + dayMs);
  expect([warnings(), state.renewals]).toEqual([expect.stringContaining('expires at'), 0]);
  state.nowMs += dayMs;
  expect([warnings(), state.renewals]).toEqual(['', 1]);
});

test('a working connection is not given up for a certificate of another CA', async () => {
  const { state, warnings } = start();
  await init('other', state.nowMs);
  for (const file of ['agents/web1.pem', 'agents/web1.key'])
    copyFileSync(at('other', file), at('cluster', file));
  warnings();
  expect(state.renewals).toBe(0);
});

test('nor for one of a CA that was made anew under the same name', async () => {
  const { state, warnings } = start();
  const { name } = certificateFacts(readFileSync(at('cluster/ca/agents.pem'), 'utf8'));
  const leaf = { commonName: 'web1', hosts: [], server: false, client: true };
  const renewed = await issueLeaf(await createAuthority(name, state.nowMs), leaf, state.nowMs);
  writeFileSync(at('cluster/agents/web1.pem'), renewed.certificate);
  writeFileSync(at('cluster/agents/web1.key'), renewed.privateKey);
  warnings();
  expect(state).toMatchObject({ renewals: 0, errors: [] });
});

test("another node's certificate is no renewal, and is neither presented nor published", async () => {
  const { state, warnings } = start();
  const profile = at('cluster/agents/web1.yaml');
  const [cert, key] = ['pem', 'key'].map((type) => readFileSync(at(`cluster/agents/web1.${type}`), 'utf8'));
  await runCommand(['cert', 'db1', '--dir', at('cluster')], { now: () => state.nowMs });
  for (const type of ['pem', 'key'])
    copyFileSync(at(`cluster/agents/db1.${type}`), at(`cluster/agents/web1.${type}`));
  for (const _ of [1, 2]) expect(warnings()).toContain('expires at');
  const problem = expect.stringContaining('is for db1, but this process runs as web1');
  expect(state).toMatchObject({ renewals: 0, errors: [{ problem }] });
  expect(ownCertificate(profile, cert)).toBeUndefined();
  writeFileSync(at('cluster/agents/web1.pem'), cert ?? '');
  writeFileSync(at('cluster/agents/web1.key'), key ?? '');
  await renew(state.nowMs);
  expect([warnings(), state.renewals]).toEqual(['', 1]);
});

test.each([
  [['a.example.com'], ['b.example.com'], false],
  [['a.example.com'], ['a.example.com', 'alias.example.com'], true],
  [[], ['a.example.com'], true],
])('with one common name, the DNS names %j may become %j: %s', async (before, after, isRenewal) => {
  const authority = await createAuthority('agents', nowMs);
  const issue = (hosts: readonly string[]) =>
    issueLeaf(authority, { commonName: 'node', hosts, server: false, client: true }, nowMs);
  const [inUse, renewed] = [await issue(before), await issue(after)];
  writeFileSync(at('cluster/agents/web1.pem'), renewed.certificate);
  writeFileSync(at('cluster/agents/web1.key'), renewed.privateKey);
  expect(ownCertificate(at('cluster/agents/web1.yaml'), inUse.certificate) !== undefined).toBe(isRenewal);
});
