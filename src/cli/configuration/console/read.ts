/** Reads console.yaml and the files that it names: returns the settings, or reports all problems at once. */
import { dirname, resolve } from 'node:path';
import { createSecureContext } from 'node:tls';
import type * as v from 'valibot';
import { isLoopback, type ConsoleSettings } from '../../../console/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { readText } from '../../daemons/server-files.ts';
import type { SettingProblem } from '../schema-walk.ts';
import { checkedFile } from '../settings-file.ts';
import { settingFiles } from './files.ts';
import { consoleTable } from './table.ts';

type Checked = v.InferOutput<ReturnType<typeof consoleTable>>;

const listenOf = ({ listen, url, tls }: Checked): ConsoleSettings['listen'] => {
  const { port, protocol } = new URL(url);
  if (listen !== undefined) return listen;
  const defaultPort = protocol === 'https:' ? 443 : 80;
  return {
    host: tls === undefined ? '127.0.0.1' : '0.0.0.0',
    port: port === '' ? defaultPort : Number(port),
  };
};

const keyPairProblem = (tls: NonNullable<Checked['tls']>): string | undefined => {
  try {
    createSecureContext(tls);
    return undefined;
  } catch (error) {
    return `the certificate and the key cannot be used together (${errorMessage(error)})`;
  }
};

const tlsProblem = (settings: Checked): string | undefined => {
  const { url, tls, listen } = settings;
  const isHttps = url.startsWith('https:');
  if (tls !== undefined) return isHttps ? keyPairProblem(tls) : 'needs a url with https://';
  const listensOnNetwork = !isLoopback(listenOf(settings).host);
  // Without `listen`, the console uses the URL's own port, so there is no reverse proxy to provide TLS.
  const servesHttpsItself = isHttps && listen === undefined;
  if (listensOnNetwork || servesHttpsItself)
    return 'is missing: set its cert and key, or listen on 127.0.0.1 behind a reverse proxy that has them';
  return undefined;
};

type Report = (place: string, problem: string) => void;

const checkLogins = ({ ldap, oidc, same_people: samePeople }: Checked, report: Report): void => {
  const hasBindDn = ldap?.bind_dn !== undefined;
  const hasBindPassword = ldap?.bind_password !== undefined;
  if (hasBindDn !== hasBindPassword) report('ldap', 'needs both bind_dn and bind_password, or neither');
  if (samePeople && (oidc === undefined || ldap === undefined))
    report('same_people', 'needs both oidc and ldap');
};

const checkRoles = ({ roles }: Checked, report: Report): void => {
  if (Object.keys(roles).length === 0) report('roles', 'must have at least one role');
  for (const [name, { view, notes, schedules, turns, reruns, start, approve }] of Object.entries(roles)) {
    if (view) continue;
    if (start.length === 0 && approve.length === 0)
      report(`roles.${name}`, 'allows nothing: set view, start or approve');
    for (const [setting, isSet] of Object.entries({ notes, schedules, turns, reruns }))
      if (isSet) report(`roles.${name}.${setting}`, 'has no effect without view: set view: true');
  }
};

const checkCiRules = ({ ci, roles }: Checked, report: Report): void => {
  for (const [index, rule] of ci.entries()) {
    // Any branch can be the default one, whose ref such jobs have. A named workflow lists its own events.
    if (
      rule.provider === 'github' &&
      (rule.events ?? rule.workflow) === undefined &&
      !rule.ref.startsWith('refs/tags/')
    )
      report(
        `ci[${index}].events`,
        'is missing, so outsiders could log in through jobs for issue_comment or workflow_run: list the events that may, such as [push]',
      );
    const place = `ci[${index}].roles`;
    // `actors` maps accounts in the CI system to people.
    const actsForPeople = rule.actors !== undefined;
    for (const name of rule.roles) {
      const role = Object.hasOwn(roles, name) ? roles[name] : undefined;
      if (role === undefined) report(place, `there is no role ${JSON.stringify(name)} under roles`);
      else if (actsForPeople && role.approve.length > 0)
        report(
          place,
          `${name} may approve, so a person could approve their own run through a job: remove that role from this rule`,
        );
    }
  }
};

/** Finds settings that are valid on their own, but do not fit together. */
const contradictions = (settings: Checked): SettingProblem[] => {
  const problems: SettingProblem[] = [];
  const report: Report = (place, problem) => {
    problems.push({ place, problem });
  };
  const problemWithTls = tlsProblem(settings);
  if (problemWithTls !== undefined) report('tls', problemWithTls);
  checkLogins(settings, report);
  checkRoles(settings, report);
  checkCiRules(settings, report);
  return problems;
};

/** `dataIn`: the base for a relative path in the setting `data`. Throws CONFIGURATION_INVALID. */
export const readConsoleSettings = (file: string, dataIn = dirname(file)): ConsoleSettings => {
  const settings = checkedFile(
    consoleTable(settingFiles(dirname(file))),
    readText(file, "the console's settings"),
    {
      file,
      ifEmpty: 'it is empty: docs/guides/console.md has an example',
      contradictions,
    },
  );
  return { ...settings, listen: listenOf(settings), data: resolve(dataIn, settings.data) };
};
