import { copyFileSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import {
  readPolicyDocument,
  readServerConfiguration,
  readServerFiles,
} from '../../src/cli/daemons/server-files.ts';
import { credentialsIn } from '../../src/lib/certificates/index.ts';
import { CertificateReload } from '../../src/cli/daemons/certificate-reload.ts';
import { ServerWarnings } from '../../src/cli/daemons/server-warnings.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { fileReader } from '../../src/store/index.ts';
import { makeAuthority, makeRevocationList } from '../store/gateway/certificates.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const dayMs = 24 * 3600 * 1000;

let directory: ReturnType<typeof temporaryDirectory>;
let atMs: number;
let logged: { readonly fields: Readonly<Record<string, unknown>>; readonly message: string }[];
let reload: CertificateReload;
const opened: ServerWarnings[] = [];
const at = (...path: string[]): string => join(directory.path, ...path);
const configuration = () => readServerConfiguration(at('server-1', 'server.yaml'));

beforeEach(async () => {
  directory = temporaryDirectory();
  atMs = nowMs;
  logged = [];
  await initCluster({ directory: directory.path, servers: 2, hosts: [], basePort: 7421, nowMs });
});
afterEach(() => {
  for (const one of opened.splice(0)) one.close();
  directory.remove();
});

const open = (): ServerWarnings => {
  const logger = {
    warn: (fields: object, message: string) => void logged.push({ fields: { ...fields }, message }),
  };
  const accept = (): Promise<void> => Promise.resolve();
  reload = new CertificateReload({
    configuration: configuration(),
    inUse: readServerFiles(configuration(), atMs),
    member: { replaceFileRealms: accept },
    gateway: { replaceCertificate: accept, lookForLists: accept },
    transport: { replaceCertificates() {} },
    files: fileReader,
    logger: { info() {}, error() {} },
    now: () => atMs,
  });
  const warnings = new ServerWarnings(
    configuration(),
    () => reload.inUse,
    logger,
    () => atMs,
  );
  opened.push(warnings);
  return warnings;
};

const lookAfter = (warnings: ServerWarnings, days: number): readonly string[] => {
  atMs = nowMs + days * dayMs;
  warnings.check();
  return warnings.texts;
};

/** Has the server reload its files afterwards. */
const renewOnDay801 = async (
  options: readonly string[] = [],
  beforeReload = (): void => undefined,
): Promise<void> => {
  atMs = nowMs + 801 * dayMs;
  await runCommand(['cert', 'renew', 'server-1', ...options, '--dir', directory.path], { now: () => atMs });
  beforeReload();
  await reload.reloadAll();
};

test('the status names the agents whose certificates expire, as far as a warning has room', () => {
  const warnings = open();
  const textsFor = (...principals: string[]): readonly string[] => {
    const expiringAgents = principals.map((principal) => ({ principal, untilMs: Date.UTC(2031, 0, 2) }));
    warnings.gatewayReported({ expiringAgents, revocationLists: [] });
    return warnings.texts;
  };
  expect(textsFor('agents:web1', 'puppet:db1').join()).toMatch(
    /expire soon: agents:web1 \(2031-01-02\), puppet:db1 \(2031-01-02\): renew/,
  );
  const [many = ''] = textsFor(...Array.from({ length: 5000 }, (_, index) => `agents:web${index}`));
  expect(many).toMatch(/web0 .* and 49\d\d more: renew/);
  expect(many.length).toBeLessThanOrEqual(1000);
  expect(textsFor()).toEqual([]);
});

describe('the certificates of a server', () => {
  test('are warned of 30 days before they end, with the command that renews them', () => {
    const warnings = open();
    expect(warnings.texts).toEqual([]);
    expect(lookAfter(warnings, 794)).toEqual([]);
    const texts = lookAfter(warnings, 796);
    expect(texts).toHaveLength(2);
    expect(texts[0]).toBe(
      `the certificate for agents (${at('server-1', 'server.pem')}) expires at ${new Date(nowMs + 825 * dayMs).toISOString()}: ` +
        'run futurestore cert renew server-1 on the machine with the CA keys, and copy the renewed file here',
    );
    expect(logged.map(({ message, fields }) => [message, fields['use'], fields['file']])).toEqual([
      ['a certificate needs attention', 'agents', at('server-1', 'server.pem')],
      ['a certificate needs attention', 'peers', at('server-1', 'peer.pem')],
    ]);
  });

  test('are logged once a day, and no more once they are renewed', async () => {
    const warnings = open();
    for (const days of [800, 800.1, 800.9, 801]) lookAfter(warnings, days);
    expect(logged).toHaveLength(4);
    await renewOnDay801();
    expect(lookAfter(warnings, 802)).toEqual([]);
  });

  test.each([
    ['agents', 'server'],
    ['peers', 'peer'],
  ])('are those in use while the renewed one for %s lacks its key', async (use, file) => {
    const warnings = open();
    const untilMs = () => warnings.credentials.find(({ labels }) => labels.use === use)?.untilMs;
    const before = untilMs();
    const key = at('server-1', `${file}.key`);
    const oldKey = readFileSync(key);
    let newKey = oldKey;
    await renewOnDay801(['--new-key'], () => {
      newKey = readFileSync(key);
      writeFileSync(key, oldKey);
    });
    expect(lookAfter(warnings, 802)).toEqual([expect.stringContaining(`${file}.pem) expires at`)]);
    expect(untilMs()).toBe(before);
    writeFileSync(key, newKey);
    await reload.reloadAll();
    expect(lookAfter(warnings, 802)).toEqual([]);
    expect(untilMs()).toBeGreaterThan(nowMs + 1400 * dayMs);
  });

  test('include the revocation list that is enforced, whatever its file has', async () => {
    const outside = await makeAuthority('CN=Corporate CA');
    writeFileSync(at('ca', 'corporate.pem'), outside.pem);
    writeFileSync(at('ca', 'corporate.crl'), await makeRevocationList(outside, { from: 5, until: 900 }));
    const realm = 'corporate: { tls: { issuer: ca/corporate.pem, identity: cn, crl: ca/corporate.crl } }';
    writeFileSync(at('policy.yaml'), `realms: { ${realm} }\npolicies: {}\nbindings: []\n`);
    const warnings = open();
    const validity = { fromMs: nowMs - 9 * dayMs, untilMs: nowMs + dayMs };
    const revocationLists = [{ realm: 'corporate', name: 'Corporate CA', ...validity }];
    warnings.gatewayReported({ expiringAgents: [], revocationLists });
    expect(lookAfter(warnings, 0).join()).toMatch(/corporate\.crl\) expires at/);
    expect(warnings.credentials.filter(({ kind }) => kind === 'revocation_list')).toMatchObject([validity]);
  });

  test("are told apart: the realms' authorities and revocation lists end, too", async () => {
    const outside = await makeAuthority('CN=Corporate CA');
    writeFileSync(at('ca', 'corporate.pem'), outside.pem);
    writeFileSync(at('ca', 'corporate.crl'), await makeRevocationList(outside, { from: -100, until: 10 }));
    const realm = 'corporate: { tls: { issuer: ca/corporate.pem, identity: cn, crl: ca/corporate.crl } }';
    writeFileSync(at('policy.yaml'), `realms: { ${realm} }\npolicies: {}\nbindings: []\n`);
    atMs = Date.now();
    const warnings = open();
    expect(warnings.credentials.map(({ labels }) => [labels.use, labels.realm, labels.subject])).toEqual([
      ['agents', '', 'server-1'],
      ['peers', '', 'server-1'],
      ['peers_ca', '', expect.stringContaining('servers CA') as unknown],
      ['realm_ca', 'corporate', 'Corporate CA'],
      ['revocation_list', 'corporate', 'Corporate CA'],
    ]);
    expect(warnings.texts.join('\n')).toMatch(
      /a revocation list of the realm corporate \(.*corporate\.crl\) expires at .*: have it renewed by Corporate CA/,
    );
  });

  test.each([
    ['O=Shop, CN=Bäckerei CA, C=DE', 'Bäckerei CA'],
    ['O=Shop, OU=Operations', 'O=Shop, OU=Operations'],
    ['DC=shop, C=DE, ST=Bavaria, L=Hof, E=ca@shop', 'DC=shop, C=DE, ST=Bavaria, L=Hof, E=ca@shop'],
  ])('name the revocation list of %s', async (subject, name) => {
    const [list] = credentialsIn(await makeRevocationList(await makeAuthority(subject)));
    expect(list?.facts).toMatchObject({ name, issuer: name });
  });

  test("say that a Puppet agent's copy of its authority's list is never refreshed", async () => {
    const puppet = await makeAuthority('CN=Puppet CA');
    writeFileSync(at('ca', 'puppet.pem'), puppet.pem);
    mkdirSync(at('ssl', 'private_keys'), { recursive: true });
    const list = await makeRevocationList(puppet, { from: -1, until: 5 * 365 * 24 });
    const realm = 'puppet: { tls: { issuer: ca/puppet.pem, identity: cn, crl: ssl/crl.pem } }';
    writeFileSync(at('policy.yaml'), `realms: { ${realm} }\npolicies: {}\nbindings: []\n`);
    const textsAfter = (days: number, file: string): string => {
      writeFileSync(at('ssl', file), list);
      utimesSync(at('ssl', file), new Date(), new Date(Date.now() - days * dayMs - 1000));
      atMs = Date.now();
      return open().texts.join('\n');
    };
    expect(textsAfter(6, 'crl.pem')).toBe('');
    expect(textsAfter(8, 'crl.pem')).toMatch(
      /^a revocation list of the realm puppet \(.*crl\.pem\) is a Puppet agent's copy, and was last updated 8 days ago/,
    );
    utimesSync(at('ssl', 'crl.pem'), new Date(), new Date(nowMs - 8 * dayMs));
    const { stdout } = await runCommand(['check-config', at('policy.yaml')]);
    expect(stdout).toMatch(/warning: the revocation list of the realm puppet .* is a Puppet agent's copy/);
    writeFileSync(
      at('policy.yaml'),
      readFileSync(at('policy.yaml'), 'utf8').replace('crl.pem', 'fetched.pem'),
    );
    expect(textsAfter(89, 'fetched.pem')).toBe('');
    expect(textsAfter(91, 'fetched.pem')).toMatch(/was last updated 91 days ago, so certificates revoked/);
  });

  test('count by the policies that were applied to the whole cluster, not by the file', () => {
    const warnings = open();
    const document: PolicyDocument = { ...readPolicyDocument(at('policy.yaml')), realms: {} };
    warnings.watch({ status: () => ({ clockAheadMs: 0, policies: document }) });
    warnings.check();
    expect(warnings.credentials.map(({ labels }) => labels.use)).toEqual(['agents', 'peers', 'peers_ca']);
  });

  test('are still watched while a file is missing', () => {
    const warnings = open();
    writeFileSync(at('policy.yaml'), 'realms: [');
    copyFileSync(at('ca', 'servers.key'), at('ca', 'servers.pem'));
    expect(lookAfter(warnings, 1)).toEqual([]);
    expect(lookAfter(warnings, 810)).toHaveLength(2);
  });
});

test('a clock that differs by more than a minute is logged once, and shown in the status', () => {
  const warnings = open();
  let clockAheadMs = 59_000;
  warnings.watch({ status: () => ({ clockAheadMs, policies: undefined }) });
  warnings.check();
  expect(warnings.texts).toEqual([]);
  clockAheadMs = -95_400;
  warnings.check();
  warnings.check();
  expect(warnings.texts).toEqual([
    `the clock (${new Date(nowMs).toISOString()}) is 95 s behind those of other servers: check the time synchronisation of this machine`,
  ]);
  expect(logged.map(({ message }) => message)).toEqual([
    "this server's clock differs from those of the other servers",
  ]);
  clockAheadMs = 0;
  warnings.check();
  expect(warnings.texts).toEqual([]);
});

test("cluster time that is far from the servers' clocks is logged once, and shown in the status", () => {
  const warnings = open();
  let clusterTimeAheadMs = -59_000;
  warnings.watch({ status: () => ({ clockAheadMs: 0, clusterTimeAheadMs, policies: undefined }) });
  const textsAt = (aheadMs: number): string => {
    clusterTimeAheadMs = aheadMs;
    warnings.check();
    return warnings.texts.join();
  };
  expect(textsAt(-59_000)).toBe('');
  expect(textsAt(-90_000)).toMatch(
    /^cluster time is 90 s behind the servers' clocks, so schedules and windows are late/,
  );
  expect(textsAt(3_600_000)).toMatch(/^cluster time is 3600 s ahead of/);
  expect(logged.map(({ message }) => message)).toEqual(["cluster time differs from the servers' clocks"]);
  expect(textsAt(0)).toBe('');
});

describe('a server that is started', () => {
  test('with an expired certificate says what to run, and names the clock', () => {
    expect(() => readServerFiles(configuration(), nowMs + 826 * dayMs)).toThrow(
      /peer\.pem expired at .*, and this machine's time is .*: if the clock is right, run futurestore cert renew server-1 on the machine/,
    );
  });

  test('with a certificate that is not valid yet starts, and points to the clock', () => {
    atMs = nowMs - dayMs;
    expect(() => readServerFiles(configuration(), atMs)).not.toThrow();
    expect(open().texts[0]).toMatch(
      /is not valid before .*, but this machine's time is .*: check the clock$/,
    );
  });
});
