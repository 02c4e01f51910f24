import { test as property, fc } from '@fast-check/vitest';
import { describe, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { formatHostAndPort, parseHostAndPort } from '../../src/cli/configuration/scalars.ts';
import { parseServerConfiguration } from '../../src/cli/configuration/server-configuration.ts';
import { gatewayLimits } from '../../src/store/gateway/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { runCommand } from './support/command.ts';
import { validSettings } from './support/configuration.ts';

const file = '/etc/futurestore/server-1/server.yaml';
const parse = (settings: unknown) => parseServerConfiguration(stringify(settings), file);

/** The error message for this configuration. */
const problemOf = (text: string): string => {
  try {
    parseServerConfiguration(text, file);
  } catch (error) {
    expect(error).toBeInstanceOf(FuturestoreError);
    expect((error as FuturestoreError).code).toBe('CONFIGURATION_INVALID');
    return (error as FuturestoreError).message;
  }
  throw new Error('it was accepted');
};
const refused = (settings: unknown): string => problemOf(stringify(settings));
const changed = (change: Record<string, unknown>): string => refused({ ...validSettings(), ...change });

describe('server.yaml', () => {
  test('becomes a configuration: paths absolute, durations in ms, sizes in bytes, members sorted', () => {
    const optional = {
      election_timeout: '2s',
      heartbeat_interval: '50ms',
      log_retain: '1GiB',
      stop_grace: '0ms',
    };
    const parsed = parse({
      ...validSettings(),
      ...optional,
      log: { level: 'debug' },
      gateway: { workers: 2 },
      limits: { connections: 50, store_size: '1GiB', memory_per_principal: '32MiB' },
      agents: {
        ...validSettings().agents,
        advertise: ['wss://agents.example.com:443'],
        proxy_protocol: { trusted: ['10.0.0.0/8', '::1'] },
        connection_max_age: '24h',
      },
    });
    expect(parsed).toEqual({
      file,
      clusterId: '00112233445566778899aabbccddeeff',
      members: [
        { id: 1, name: 'server-1', peers: { host: '127.0.0.1', port: 7431 }, agents: 'wss://127.0.0.1:7421' },
        {
          id: 2,
          name: 'server-2',
          peers: { host: '10.0.0.2', port: 7432 },
          agents: 'wss://b.example.com:7422',
        },
        { id: 3, name: 'server-3', peers: { host: '::1', port: 7433 }, agents: 'wss://[::1]:7423' },
      ],
      self: {
        id: 1,
        name: 'server-1',
        peers: { host: '127.0.0.1', port: 7431 },
        agents: 'wss://127.0.0.1:7421',
      },
      dataDirectory: '/etc/futurestore/server-1/data',
      join: false,
      foundWith: 'all',
      agents: {
        listen: { host: '127.0.0.1', port: 7421 },
        cert: '/etc/futurestore/server-1/server.pem',
        key: '/etc/server.key',
        advertise: ['wss://agents.example.com:443'],
        proxies: ['10.0.0.0/8', '::1'],
        connectionMaxAgeMs: 24 * 3600 * 1000,
        origins: [],
      },
      peers: {
        listen: { host: '0.0.0.0', port: 7431 },
        ca: '/etc/futurestore/ca/servers.pem',
        cert: '/etc/futurestore/server-1/peer.pem',
        key: '/etc/futurestore/server-1/peer.key',
      },
      adminListen: { host: '127.0.0.1', port: 0 },
      policyFile: '/etc/futurestore/policy.yaml',
      electionTimeoutMs: 2000,
      heartbeatIntervalMs: 50,
      logLevel: 'debug',
      auditsWrites: false,
      logRetainBytes: 1024 ** 3,
      stopGraceMs: 0,
      connectionsMax: 50,
      gatewayThreads: 2,
      unauthenticatedConnectionsMax: 1000,
      storeBytesMax: 1024 ** 3,
      bytesPerPrincipalMax: 32 * 1024 ** 2,
    });
  });

  test('a relative data directory can begin elsewhere, an absolute one cannot', () => {
    const dataOf = (data: string): string =>
      parseServerConfiguration(stringify({ ...validSettings(), data }), file, '/var/lib/fs').dataDirectory;
    expect([dataOf('data-5'), dataOf('/disk/data')]).toEqual(['/var/lib/fs/data-5', '/disk/data']);
  });

  test('has defaults for optional settings', () => {
    expect(parse(validSettings())).toMatchObject({
      electionTimeoutMs: 1000,
      heartbeatIntervalMs: 200,
      logLevel: 'info',
      logRetainBytes: 64 * 1024 ** 2,
      stopGraceMs: 5000,
      connectionsMax: 20_000,
      unauthenticatedConnectionsMax: 1000,
      bytesPerPrincipalMax: gatewayLimits.bytesPerPrincipalMax,
      agents: { advertise: [], proxies: [], connectionMaxAgeMs: 0 },
    });
  });

  // Promise: one-cluster
  test.each([
    [undefined, 'all'],
    ['auto', 'all'],
    ['majority', 'majority'],
  ])('found_with: %s founds a cluster with %s, whoever wrote the file', (given, foundWith) => {
    for (const header of ['', '# Puppet writes this file.\n']) {
      const text = header + stringify({ ...validSettings(), found_with: given });
      expect(parseServerConfiguration(text, file)).toMatchObject({ foundWith });
    }
  });

  test('lists the origins of web pages that may connect', () => {
    const origins = ['https://console.example', 'http://localhost:8080', 'https://[::1]:8443'];
    const agents = { ...validSettings().agents, origins };
    expect(parse({ ...validSettings(), agents }).agents.origins).toEqual(origins);
  });

  test('an unknown setting is refused with its place and the name that was meant', () => {
    expect(changed({ electon_timeout: '1s' })).toBe(
      `${file}: line 30: unknown setting "electon_timeout" (did you mean election_timeout?)`,
    );
    expect(changed({ log: { levl: 'info' } })).toBe(
      `${file}: line 31, log: unknown setting "levl" (did you mean level?)`,
    );
    expect(changed({ admin: { listen: '127.0.0.1:1', zebra: 1 } })).toContain(
      'admin: unknown setting "zebra" (valid settings: listen)',
    );
    const [first, ...others] = validSettings().cluster.members;
    const cluster = { id: validSettings().cluster.id, members: [{ ...first, nam: 'x' }, ...others] };
    expect(changed({ cluster })).toContain('cluster.members[0]: unknown setting "nam" (did you mean name?)');
    expect(changed({ 'election-timeout': '1s' })).toContain('did you mean election_timeout?');
    for (const name of ['constructor', 'toString']) {
      expect(problemOf(`${stringify(validSettings())}"${name}": 1\n`)).toContain(`unknown setting "${name}"`);
    }
  });

  // Promise: clear-failures
  test('all problems are reported at once', () => {
    const { data: _, ...rest } = validSettings();
    const message = refused({
      ...rest,
      member: '1',
      colour: 'red',
      agents: { listen: 'nowhere', cert: 'server.pem' },
      log: { level: 'loud' },
      log_retain: '64MB',
    });
    expect(message.replace(`${file}: `, '').split('; ')).toEqual([
      expect.stringMatching(/^line 28: unknown setting "colour"/),
      'line 16, member: must be a whole number from 1 to 2147483648, got "1"',
      'data: is missing',
      'line 18, agents.listen: must be an address to listen on, as host:port, got "nowhere"',
      'line 17, agents.key: is missing',
      'line 30, log.level: must be one of trace, debug, info, warn, error, got "loud"',
      'line 31, log_retain: must be a size from 1MiB to 16GiB, such as 512KiB, 64MiB or 1GiB, got "64MB"',
    ]);
  });

  test.each([
    ['300ms', 60],
    ['1s', 200],
    ['1m', 200],
  ])('with an election timeout of %s, the heartbeat interval is %i ms', (timeout, expected) => {
    for (const interval of [{}, { heartbeat_interval: 'auto' }]) {
      const settings = { ...validSettings(), election_timeout: timeout, ...interval };
      expect(parse(settings).heartbeatIntervalMs).toBe(expected);
    }
  });

  test('an audit of writes is refused at a log level that would hide it', () => {
    expect(parse({ ...validSettings(), log: { audit_writes: true } }).auditsWrites).toBe(true);
    expect(changed({ log: { audit_writes: true, level: 'warn' } })).toContain('set the level to info');
  });

  test('at most 64 origins are accepted', () => {
    const origins = Array.from({ length: 65 }, () => 'https://a');
    expect(changed({ agents: { origins } })).toContain('agents.origins: can list at most 64 origins');
  });

  test('invalid YAML is refused, and so are YAML features that no setting needs', () => {
    expect(problemOf('a: [')).toContain(file);
    expect(problemOf('')).toContain('it is empty');
    expect(problemOf('- 1')).toContain('the file: must be a group of settings');
    expect(problemOf('member: 1\nmember: 2')).toMatch(/unique/);
    expect(problemOf('a: &a [1, 2]\nb: [*a, *a, *a]')).toMatch(/alias/i);
    expect(problemOf(`data: "${'x'.repeat(2 ** 20)}"`)).toContain('at most 1048576 are allowed');
  });

  property.prop([fc.oneof(fc.jsonValue(), fc.object({ withBigInt: false }))])(
    'any tree is refused in words',
    (tree) => {
      expect(refused(tree)).toContain(file);
    },
  );

  const paths = [
    ['member'],
    ['cluster', 'members'],
    ['agents', 'listen'],
    ['log_retain'],
    ['limits'],
    ['log', 'level'],
  ];
  property.prop([fc.constantFrom(...paths), fc.jsonValue()])(
    'any value at any place is taken or refused in words',
    (path, value) => {
      const settings: Record<string, unknown> = structuredClone(validSettings());
      let place: Record<string, unknown> = settings;
      for (const name of path.slice(0, -1)) place = (place[name] ??= {}) as Record<string, unknown>;
      place[path.at(-1) ?? ''] = value;
      try {
        parse(settings);
      } catch (error) {
        expect((error as FuturestoreError).code).toBe('CONFIGURATION_INVALID');
        expect((error as FuturestoreError).message).toContain(file);
      }
    },
  );

  test('a group with a member toString is refused with a readable message', () => {
    expect(() => parse({ ...validSettings(), member: { toString: null } })).toThrow(
      /member: .* got a group of settings/,
    );
  });

  property.prop([fc.string({ unit: 'binary', maxLength: 400 })])(
    'any other text is refused with a readable message',
    (text) => {
      expect(problemOf(text)).toContain(file);
    },
  );
});

describe('server --print-settings', () => {
  test('lists every setting with its default and meaning', async () => {
    const outcome = await runCommand(['server', '--print-settings', '--json']);
    const settings = JSON.parse(outcome.stdout) as {
      setting: string;
      required: boolean;
      default: string | null;
      meaning: string;
    }[];
    expect(settings.map(({ setting }) => setting)).toEqual([
      'cluster.id',
      'cluster.members[].id',
      'cluster.members[].name',
      'cluster.members[].peers',
      'cluster.members[].agents',
      'member',
      'data',
      'join',
      'found_with',
      'agents.listen',
      'agents.cert',
      'agents.key',
      'agents.advertise[]',
      'agents.proxy_protocol.trusted[]',
      'agents.connection_max_age',
      'agents.origins[]',
      'peers.listen',
      'peers.ca',
      'peers.cert',
      'peers.key',
      'admin.listen',
      'policy',
      'election_timeout',
      'heartbeat_interval',
      'log.level',
      'log.audit_writes',
      'log_retain',
      'stop_grace',
      'backup.to_keys[]',
      'backup.directory',
      'backup.every',
      'backup.keep',
      'gateway.workers',
      'limits.connections',
      'limits.unauthenticated_connections',
      'limits.store_size',
      'limits.memory_per_principal',
    ]);
    for (const { meaning } of settings) expect(meaning).toMatch(/\.$/);
    expect(settings.find(({ setting }) => setting === 'log_retain')).toMatchObject({
      required: false,
      default: '64MiB',
    });
    expect(settings.find(({ setting }) => setting === 'join')).toMatchObject({
      required: false,
      default: 'false',
    });
    expect(settings.find(({ setting }) => setting === 'agents.origins[]')).toMatchObject({
      required: false,
      default: 'none',
    });
    const text = await runCommand(['server', '--print-settings']);
    expect(text.stdout).toContain('limits.connections  (default 20000)\n    The maximum number of agent');
    expect(text.stdout).toContain('member  (required)');
  });
});

describe('names and addresses', () => {
  const hosts = fc.oneof(fc.ipV4(), fc.ipV6(), fc.domain());
  property.prop([hosts, fc.integer({ min: 0, max: 65_535 })])(
    'an address is read as it was written',
    (host, port) => {
      expect(parseHostAndPort(formatHostAndPort({ host, port }))).toEqual({ host, port });
    },
  );

  test.each([
    '',
    ':1',
    'a',
    'a:',
    'a:65536',
    'a:-1',
    'a:1x',
    '::1:5',
    '[::1]',
    'a b:1',
    'a/b:1',
    'a:1:2',
    'a:1\n',
  ])('%j is not an address', (text) => {
    expect(parseHostAndPort(text)).toBeUndefined();
  });
});
