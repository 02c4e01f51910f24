import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { Registry } from 'prom-client';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createAdminServer, createMetrics } from '../../../src/store/monitoring/index.ts';
import type { AdminServer, Metrics } from '../../../src/store/monitoring/index.ts';
import type { GatewayMetrics } from '../../../src/store/gateway/index.ts';
import type { ServerMetrics } from '../../../src/store/server/index.ts';
import { ipv4Addresses, proxyHeader } from '../gateway/proxy-headers.ts';

describe('the admin port', () => {
  let admin: AdminServer;
  let metrics: Metrics;
  let origin: string;
  let tcpPort: number;
  let ready: { ready: boolean; reasons: string[] };
  let live: { live: boolean; reasons: string[] };
  const errors: unknown[] = [];

  beforeEach(async () => {
    ready = { ready: true, reasons: [] };
    live = { live: true, reasons: [] };
    metrics = createMetrics();
    admin = createAdminServer({
      listen: { host: '127.0.0.1', port: 0 },
      readiness: () => {
        if (ready.reasons.includes('throw')) throw new Error('thrown by the test');
        return ready;
      },
      liveness: () => live,
      registry: metrics.registry,
      logger: { error: (fields) => void errors.push(fields) },
    });
    ({ port: tcpPort } = await admin.listen());
    origin = `http://127.0.0.1:${tcpPort}`;
  });

  afterEach(async () => {
    await admin.close();
  });

  test.each([1, 20, 1000])(
    'answers a health check behind a PROXY header, sent %i bytes at a time',
    async (size) => {
      const header = proxyHeader({ addresses: ipv4Addresses([192, 0, 2, 10], 4000) });
      const request = Buffer.concat([
        header,
        Buffer.from('GET /readyz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'),
      ]);
      const socket = connect({ port: tcpPort, host: '127.0.0.1', noDelay: true });
      for (let at = 0; at < request.length; at += size) {
        await new Promise((resolve) => socket.write(request.subarray(at, at + size), resolve));
        await setImmediate();
      }
      expect((await socket.toArray()).join('')).toMatch(/^HTTP\/1.1 200 OK/);
    },
  );

  const get = async (
    path: string,
    method = 'GET',
  ): Promise<{ status: number; type: string | null; text: string }> => {
    const response = await fetch(origin + path, { method });
    return {
      status: response.status,
      type: response.headers.get('content-type'),
      text: await response.text(),
    };
  };

  test('says whether the process works, or why not', async () => {
    expect(await get('/livez')).toMatchObject({ status: 200, text: 'ok\n' });
    live = { live: false, reasons: ['the disk hangs'] };
    expect(await get('/livez')).toMatchObject({ status: 503, text: 'the disk hangs\n' });
  });

  test('says whether agents can be served, or the reasons why not, one a line', async () => {
    expect(await get('/readyz')).toMatchObject({ status: 200, text: 'ok\n' });
    ready = { ready: false, reasons: ['no leader is known', '1200 entries behind\nthe leader'] };
    expect(await get('/readyz')).toMatchObject({
      status: 503,
      text: 'no leader is known\n1200 entries behind the leader\n',
    });
    ready = { ready: false, reasons: [] };
    expect(await get('/readyz')).toMatchObject({ status: 503, text: 'not ready\n' });
  });

  test('says more when asked to', async () => {
    ready = { ready: false, reasons: ['draining'] };
    expect(await get('/readyz?verbose')).toMatchObject({
      status: 503,
      text: 'ready: no\n  draining\nlive: yes\n',
    });
    expect((await get('/readyz?x=1&verbose=1')).text).toContain('live: yes');
    expect((await get('/readyz?nonverbose')).text).toBe('draining\n');
  });

  test('shows metrics in the format of Prometheus', async () => {
    metrics.leaderChanged();
    const { status, type, text } = await get('/metrics');
    expect(status).toBe(200);
    expect(type).toBe('text/plain; version=0.0.4; charset=utf-8');
    expect(text).toMatch(/^futurestore_leader_changes_total 1$/m);
    expect(text).toMatch(/^process_resident_memory_bytes \d+$/m);
  });

  test('lists its pages, and has no others', async () => {
    expect(await get('/')).toMatchObject({ status: 200, text: expect.stringContaining('/metrics') });
    for (const path of ['/nothing', '/livez/', '/metricsx', '//']) expect((await get(path)).status).toBe(404);
  });

  test('refuses all methods that could change something', async () => {
    for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS'])
      expect((await get('/livez', method)).status).toBe(405);
    expect(await get('/livez', 'HEAD')).toMatchObject({ status: 200, text: '' });
  });

  test('answers 500 after an error, and continues', async () => {
    ready = { ready: false, reasons: ['throw'] };
    const { status, text } = await get('/readyz');
    expect(status).toBe(500);
    expect(text).not.toContain('thrown by the test');
    expect(errors).toHaveLength(1);
    expect((await get('/livez')).status).toBe(200);
  });

  test('refuses long headers and invalid HTTP, and continues', async () => {
    const long = connect(tcpPort, '127.0.0.1');
    long.write(`GET / HTTP/1.1\r\nx: ${'x'.repeat(20_000)}\r\n\r\n`);
    const [answer] = (await once(long, 'data')) as [Buffer];
    expect(answer.toString()).toContain('431');
    long.destroy();
    const garbage = connect(tcpPort, '127.0.0.1');
    garbage.resume().write('\u0016\u0003\u0001 TLS?\r\n\r\n');
    await once(garbage, 'close');
    expect((await get('/livez')).status).toBe(200);
  });

  test('can be closed twice, even with open connections', async () => {
    const held = connect(tcpPort, '127.0.0.1');
    await once(held, 'connect');
    held.resume();
    const ended = once(held, 'close');
    await admin.close();
    await ended;
    await admin.close();
  });
});

describe('metrics', () => {
  const gauges = {
    ready: true,
    hasLeader: true,
    isLeader: false,
    term: 7,
    commitIndex: 100,
    appliedIndex: 99,
    proposalsPending: 3,
    storeBytes: 1000,
    storeLimitBytes: 4000,
    keys: 1000,
    waits: 20,
    subscriptions: 30,
    streams: 3,
    streamedBytes: 4096,
    connections: 40,
    sessions: 50,
    draining: true,
    isDataDamaged: true,
    clockAheadSeconds: -61.5,
    clusterTimeAheadSeconds: 3600,
  };

  let metrics: Metrics;

  beforeEach(() => {
    metrics = createMetrics();
  });

  const valueOf = async (line: string): Promise<number | undefined> => {
    const text = await metrics.registry.metrics();
    const found = text.split('\n').find((each) => each.startsWith(`${line} `));
    return found === undefined ? undefined : Number(found.slice(line.length + 1));
  };

  test('read the gauges when they are scraped', async () => {
    expect(await valueOf('futurestore_term')).toBe(0);
    let term = 7;
    metrics.observe(() => ({ ...gauges, term }));
    expect(await valueOf('futurestore_term')).toBe(7);
    term = 8;
    expect(await valueOf('futurestore_term')).toBe(8);
    const expected = {
      has_leader: 1,
      is_leader: 0,
      commit_index: 100,
      applied_index: 99,
      proposals_pending: 3,
      keys: 1000,
      waits: 20,
      subscriptions: 30,
      streams: 3,
      streamed_bytes_total: 4096,
      connections: 40,
      sessions: 50,
      data_damaged: 1,
      draining: 1,
      clock_ahead_seconds: -61.5,
      cluster_time_ahead_seconds: 3600,
    };
    for (const [name, value] of Object.entries(expected))
      expect(await valueOf(`futurestore_${name}`), name).toBe(value);
  });

  test('tell the version, the disk and the ends of certificates', async () => {
    const dataDirectory = mkdtempSync(join(tmpdir(), 'futurestore-metrics-'));
    mkdirSync(join(dataDirectory, 'db'));
    writeFileSync(join(dataDirectory, 'db', 'log'), Buffer.alloc(5000));
    writeFileSync(join(dataDirectory, 'identity'), Buffer.alloc(70));
    const labels = { use: 'agents', realm: '', subject: 'server-1' };
    const listLabels = { use: 'revocation_list', realm: 'puppet', subject: 'Puppet CA' };
    let credentials = [
      { kind: 'certificate' as const, labels, fromMs: 1000, untilMs: 1_900_000_000_000 },
      { kind: 'certificate' as const, labels, fromMs: 2000, untilMs: 1_950_000_000_000 },
      { kind: 'revocation_list' as const, labels: listLabels, fromMs: 3000, untilMs: 1_800_000_000_000 },
    ];
    metrics.observeHost({ version: '1.2.3', dataDirectory, credentials: () => credentials });
    const certificate =
      'futurestore_certificate_expiration_timestamp_seconds{use="agents",realm="",subject="server-1"}';
    const list =
      'futurestore_revocation_list_expiration_timestamp_seconds{use="revocation_list",realm="puppet",subject="Puppet CA"}';
    expect(await valueOf('futurestore_build_info{version="1.2.3"}')).toBe(1);
    expect(await valueOf('futurestore_data_bytes')).toBe(5070);
    const size = (await valueOf('futurestore_disk_size_bytes')) ?? 0;
    expect(size).toBeGreaterThan(0);
    expect(await valueOf('futurestore_disk_available_bytes')).toBeLessThanOrEqual(size);
    expect(await valueOf(certificate)).toBe(1_900_000_000);
    expect(await valueOf(list)).toBe(1_800_000_000);
    expect(await valueOf(certificate.replace('expiration', 'start'))).toBe(1);
    expect(await valueOf(list.replace('expiration', 'start'))).toBe(3);
    credentials = [];
    expect(await valueOf(certificate)).toBeUndefined();
    rmSync(dataDirectory, { recursive: true });
    expect(await valueOf('futurestore_disk_available_bytes')).toBeUndefined();
    // One metric that cannot be measured does not hide the others.
    expect(await valueOf('futurestore_keys')).toBe(0);
  });

  test('count what the server reports', async () => {
    const told: ServerMetrics = metrics;
    told.diskSynced(0.002);
    told.diskSynced(0.2);
    told.applied(0.0002, 17);
    told.proposalsFailed(4);
    told.expired(3);
    told.snapshotSent(true);
    told.snapshotSent(false);
    told.snapshotReceived(false);
    told.requests('write', 5);
    told.requests('write', 6);
    metrics.roundTrip(2, 30);
    expect(await valueOf('futurestore_disk_sync_seconds_bucket{le="0.0025"}')).toBe(1);
    expect(await valueOf('futurestore_disk_sync_seconds_count')).toBe(2);
    expect(await valueOf('futurestore_disk_sync_seconds_sum')).toBeCloseTo(0.202);
    expect(await valueOf('futurestore_apply_seconds_count')).toBe(1);
    expect(await valueOf('futurestore_applied_entries_total')).toBe(17);
    expect(await valueOf('futurestore_proposals_failed_total')).toBe(4);
    expect(await valueOf('futurestore_expired_total')).toBe(3);
    expect(await valueOf('futurestore_snapshots_sent_total')).toBe(1);
    expect(await valueOf('futurestore_snapshots_failed_total{direction="sent"}')).toBe(1);
    expect(await valueOf('futurestore_snapshots_failed_total{direction="received"}')).toBe(1);
    expect(await valueOf('futurestore_requests_total{kind="write"}')).toBe(11);
    expect(await valueOf('futurestore_peer_round_trip_seconds_sum{peer="2"}')).toBeCloseTo(0.03);
  });

  test('count what the gateway reports, with a limited number of labels', async () => {
    const told: GatewayMetrics = metrics;
    told.refused('PERMISSION_DENIED');
    told.connectionRefused('tls');
    told.connectionClosed(4029);
    for (let code = 3000; code < 3100; code++) told.connectionClosed(code);
    for (let code = 4900; code < 5000; code++) told.connectionClosed(code);
    expect(await valueOf('futurestore_refused_total{code="PERMISSION_DENIED"}')).toBe(1);
    expect(await valueOf('futurestore_turned_away_total{stage="tls"}')).toBe(1);
    expect(await valueOf('futurestore_connections_closed_total{code="4029"}')).toBe(1);
    expect(await valueOf('futurestore_connections_closed_total{code="other"}')).toBe(200);
  });

  test('show how late the event loop was since the last scrape', async () => {
    const name = 'futurestore_event_loop_delay_seconds';
    for (let tick = 0; tick < 300; tick += 1) metrics.ticked(tick === 7 ? 0.75 : 0);
    const scraped = await metrics.registry.metrics();
    const delays = [...scraped.matchAll(new RegExp(`^${name}\\{\\S+ (\\S+)$`, 'gm'))];
    expect(delays.map(([, seconds]) => Number(seconds))).toEqual([
      expect.closeTo(0, 5),
      expect.closeTo(0.75, 2),
    ]);
    expect(await valueOf(`${name}{quantile="1"}`)).toBe(0);
  });

  test('use the registry that is passed in', async () => {
    const registry = new Registry();
    const own = createMetrics(registry);
    own.leaderChanged();
    expect(await registry.metrics()).toContain('futurestore_leader_changes_total 1');
    expect(await metrics.registry.metrics()).toContain('futurestore_leader_changes_total 0');
  });
});
