/** The shipped alert rules and dashboard queries, with the real promtool. test/processes/upkeep.test.ts checks that their metrics exist. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { alertRules, alertsFile, dashboardQueries, hasPrometheus } from '../support/monitoring-files.ts';

/** By metric, which a label may follow: a constant, or one value a minute in promtool's notation. Time starts at 0. */
type Series = Readonly<Record<string, number | string>>;

const hour = 3600;
const day = 24 * hour;
const healthy: Series = {
  up: 1,
  'up instance="fs2"': 1,
  'up instance="fs3"': 1,
  build_info: 1,
  ready: 1,
  draining: 0,
  has_leader: 1,
  is_leader: 1,
  certificate_expiration_timestamp_seconds: 22 * day,
  revocation_list_expiration_timestamp_seconds: 2 * day,
  agent_certificates_expiring: 0,
  clock_ahead_seconds: -59,
  cluster_time_ahead_seconds: 59,
  disk_available_bytes: 5e9,
  data_bytes: 2e9,
  data_damaged: 0,
  policy_drift: 0,
  servers_with_other_policies: 0,
  unreached_founders: 0,
  backup_last_success_timestamp_seconds: 0,
  backup_interval_seconds: day,
  orchestrator_failures_total: 3,
  survey_timestamp_seconds: '0+60x120',
  offline_nodes: 0,
  failed_nodes: 0,
  stuck_wait_seconds: 800,
  turn_held_seconds: 3500,
  plan_failed_timestamp_seconds: 0,
  schedule_failed_timestamp_seconds: -day,
  'rerun_held_nodes code="paused"': 5,
  rerun_outdated_seconds: 3800,
  rerun_puppetdb_up: 1,
  rerun_permitted: 1,
};
const absent = '_';
/** For the last minutes of the two hours. */
const lately = (minutes: number, before: number | string, after: number | string): string =>
  [...Array<unknown>(121 - minutes).fill(before), ...Array<unknown>(minutes).fill(after)].join(' ');

/** Each differs from `healthy`, and is followed by the only alerts that fire after two hours. */
const cases: readonly (readonly [what: string, series: Series, ...alerts: string[]])[] = [
  ['all is well', {}],
  ['a server restarts', { up: lately(1, 1, 0), has_leader: lately(1, 1, 0) }],
  ['a server is down', { up: lately(2, 1, 0) }, 'ServerDown'],
  ['a slow host reboots', { up: lately(15, 1, 0) }, 'ServerDown'],
  ['a server stays down', { up: lately(16, 1, 0) }, 'ServerDown', 'ServerStaysDown'],
  [
    'most servers are down',
    { up: lately(2, 1, 0), 'up instance="fs2"': lately(2, 1, 0) },
    'ServerDown',
    'MajorityDown',
  ],
  [
    'the job has another name',
    { up: absent, 'up instance="fs2"': absent, 'up instance="fs3"': absent },
    'NotScraped',
  ],
  ['there is no leader', { has_leader: lately(2, 1, 0), ready: lately(2, 1, 0) }, 'WithoutLeader'],
  ['a disk hangs', { ready: lately(2, 1, 0) }, 'ServerStalled'],
  ['a server has found damage', { data_damaged: lately(1, 0, 1) }, 'DataDamaged'],
  ['a server is drained', { ready: 0, draining: 1 }],
  ['a certificate expires', { certificate_expiration_timestamp_seconds: 20 * day }, 'CertificateExpires'],
  ["an agent's certificate expires", { agent_certificates_expiring: 1 }, 'AgentCertificatesExpire'],
  ['a list expires', { revocation_list_expiration_timestamp_seconds: day }, 'RevocationListExpires'],
  ...(
    [
      ['certificate', 'CertificateExpires'],
      ['revocation_list', 'RevocationListExpires'],
    ] as const
  ).flatMap(([kind, alert]) => {
    const validFor = (fromHours: number, untilHours: number): Series => ({
      [`${kind}_start_timestamp_seconds`]: (2 + fromHours) * hour,
      [`${kind}_expiration_timestamp_seconds`]: (2 + untilHours) * hour,
    });
    return [
      [`a ${kind} for a day has 5 hours left`, validFor(-19, 5)],
      [`a ${kind} for a day has 4 hours left`, validFor(-20, 4), alert],
      [`a ${kind} for a day has expired`, validFor(-25, -1), alert],
    ] as const;
  }),
  ['cluster time is ahead', { cluster_time_ahead_seconds: 61 }, 'ClockIsWrong'],
  ['a clock is behind', { clock_ahead_seconds: -61 }, 'ClockIsWrong'],
  ['the data are large', { data_bytes: 3e9 }, 'DiskFillsUp'],
  ['the disk is small', { disk_available_bytes: 9e8, data_bytes: 1 }, 'DiskFillsUp'],
  ['the store is nearly full', { 'store_holder_bytes principal="agents:web1"': 2e8 }, 'StoreFillsUp'],
  ['a policy change is on its way', { policy_drift: lately(30, 0, 1) }],
  ['the policies drift', { policy_drift: 1 }, 'PolicyDrift'],
  ['Puppet has changed one policy file so far', { servers_with_other_policies: lately(30, 0, 2) }],
  ['the policy files differ', { servers_with_other_policies: 2 }, 'PoliciesDiffer'],
  ['a founder was never reached', { unreached_founders: 1 }, 'FounderNeverReached'],
  ['a backup is a little late', { backup_last_success_timestamp_seconds: 1.5 * hour - day }],
  ['a backup is overdue', { backup_last_success_timestamp_seconds: -day }, 'BackupStale'],
  ['no backup is set up', { backup_interval_seconds: absent }, 'WithoutBackup'],
  ['the orchestrator fails', { orchestrator_failures_total: lately(5, 3, 4) }, 'OrchestratorFails'],
  ['the survey fails', { survey_timestamp_seconds: absent }, 'SurveyMissing'],
  ['the survey is old', { survey_timestamp_seconds: 0 }, 'SurveyMissing'],
  ['a node reboots', { offline_nodes: lately(10, 0, 1) }],
  ['a node is offline', { offline_nodes: 1 }, 'NodesOffline'],
  ['a node is offline while the leader changes', { offline_nodes: '1+0x110 stale _ 1+0x7' }, 'NodesOffline'],
  ['one run of a node fails', { failed_nodes: lately(30, 0, 1) }],
  ['runs of a node keep failing', { failed_nodes: 1 }, 'NodeRunsFailed'],
  ['a plan fails', { plan_failed_timestamp_seconds: 1.5 * hour }, 'PlanFailed'],
  ['a schedule fails', { schedule_failed_timestamp_seconds: 0 }, 'ScheduleFailed'],
  ['a turn is kept', { turn_held_seconds: 3700 }, 'TurnHeldTooLong'],
  ['a turn was released', { turn_held_seconds: '3700+0x110 stale' }],
  ['a wait is stuck', { stuck_wait_seconds: 1000 }, 'WaitsStuck'],
  ['members are lost and return', { 'rerun_held_nodes code="mass_loss"': lately(2, absent, 2) }],
  ['members are lost', { 'rerun_held_nodes code="mass_loss"': lately(5, absent, 2) }, 'RerunsHeld'],
  ['a change breaks nodes', { 'rerun_held_nodes code="bad_change"': 1 }, 'RerunsHeld'],
  ['a node stays outdated', { rerun_outdated_seconds: 4000 }, 'NodesOutdated'],
  ['PuppetDB restarts', { rerun_puppetdb_up: lately(3, 1, 0) }],
  ['no node uses PuppetDB', { rerun_puppetdb_up: absent }],
  ['the PuppetDB service has stopped', { rerun_puppetdb_up: lately(10, 1, 0) }, 'PuppetDbServiceDown'],
  ['reruns have lost their permissions', { rerun_permitted: lately(10, 1, 0) }, 'RerunsNotPermitted'],
];

const inputOf = (series: Series) =>
  Object.entries({ ...healthy, ...series }).map(([metric, values]) => {
    const [name, label = ''] = metric.split(' ');
    const labels = label.startsWith('instance=') ? label : `instance="fs1", ${label}`;
    return {
      series: `${name === 'up' ? name : `futurestore_${name}`}{job="futurestore", ${labels}}`,
      values: typeof values === 'number' ? `${values}+0x120` : values,
    };
  });

test('every rule has a case in which it fires, and says what to do', () => {
  const names = alertRules.map(({ alert }) => alert).sort();
  const tested = new Set(cases.flatMap(([, , ...alerts]) => alerts.map((alert) => `Futurestore${alert}`)));
  expect([...tested].sort()).toEqual(names);
  for (const rule of alertRules)
    expect(rule).toMatchObject({
      annotations: { summary: expect.any(String), description: expect.any(String) },
    });
});

test.each([
  ['ServerDown', 'warning'],
  ['ServerStaysDown', 'critical'],
  ['MajorityDown', 'critical'],
  ['WithoutLeader', 'critical'],
])('a planned reboot pages nobody, and an outage does: %s is %s', (name, severity) => {
  expect(alertRules.find(({ alert }) => alert === `Futurestore${name}`)).toMatchObject({
    labels: { severity },
  });
});

describe.skipIf(!hasPrometheus)('promtool', () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-rules-'));
  afterAll(() => rmSync(directory, { recursive: true }));
  const expectAccepted = (verb: 'check' | 'test', content: object): void => {
    const file = join(directory, 'input.yaml');
    writeFileSync(file, JSON.stringify(content));
    const { status, stdout, stderr } = spawnSync('promtool', [verb, 'rules', file], { encoding: 'utf8' });
    expect(status, stdout + stderr).toBe(0);
  };

  test.for(cases)('fires the right alert, or none, if %s', ([name, series, ...alerts]) => {
    const tests = [
      {
        name,
        interval: '1m',
        input_series: inputOf(series),
        promql_expr_test: [
          {
            expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
            eval_time: '2h',
            exp_samples: alerts.map((alert) => ({ labels: `{alertname="Futurestore${alert}"}`, value: 1 })),
          },
        ],
      },
    ];
    expectAccepted('test', { rule_files: [alertsFile], evaluation_interval: '1m', tests });
  });

  test("parses the dashboard's queries", () => {
    expect(dashboardQueries.length).toBeGreaterThan(20);
    const rules = dashboardQueries.map((expr, at) => ({ record: `query_${at}`, expr }));
    expectAccepted('check', { groups: [{ name: 'dashboard', rules }] });
  });
});
