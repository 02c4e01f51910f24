/** The alert rules and the Grafana dashboard that are shipped. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parse } from 'yaml';

export const hasPrometheus = ['promtool', 'prometheus'].every(
  (program) => spawnSync(program, ['--version']).status === 0,
);
if (!hasPrometheus)
  console.warn('SKIPPED: no alert rule is evaluated, because this machine lacks Prometheus');

export const alertsFile = resolve('monitoring', 'alerts.yaml');

interface Rule {
  readonly alert: string;
  readonly expr: string;
}

export const alertRules = (
  parse(readFileSync(alertsFile, 'utf8')) as {
    readonly groups: readonly { readonly rules: readonly Rule[] }[];
  }
).groups.flatMap(({ rules }) => rules);

/** With Grafana's variables filled in. */
export const dashboardQueries = (
  JSON.parse(readFileSync(resolve('monitoring', 'grafana-dashboard.json'), 'utf8')) as {
    readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
  }
).panels.flatMap(({ targets }) =>
  targets.map(({ expr }) => expr.replaceAll('$job', 'futurestore').replaceAll('$__rate_interval', '1m')),
);
