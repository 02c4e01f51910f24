/** Checks console.yaml, and prints who gets which role. */
import { X509Certificate } from 'node:crypto';
import type { ConsoleSettings } from '../../../console/index.ts';
import { formatDuration, formatHostAndPort } from '../../../protocol/index.ts';
import { readConsoleSettings } from '../console/read.ts';
import type { FileToCheck, Findings } from './findings.ts';
import { hostOf, isCertificateFor } from './host-names.ts';

const certificateWarnings = ({ url, tls }: ConsoleSettings, nowMs: number): readonly string[] => {
  if (tls === undefined) return [];
  const certificate = new X509Certificate(tls.cert);
  const warnings: string[] = [];
  if (!isCertificateFor(tls.cert, url))
    warnings.push(`tls.cert is not for ${hostOf(url)}, so browsers refuse it`);
  if (Date.parse(certificate.validTo) < nowMs) warnings.push(`tls.cert expired on ${certificate.validTo}`);
  return warnings;
};

type Role = ConsoleSettings['roles'][string];

const membersText = (roleName: string, { groups, users }: Role, ciRules: ConsoleSettings['ci']): string => {
  const ciJobs = ciRules
    .filter((rule) => rule.roles.includes(roleName))
    .map((rule) => `CI of ${rule.repository} at ${rule.ref}`);
  const members = [...groups.map((group) => `group ${group}`), ...users, ...ciJobs];
  return members.join(', ') || 'login links only';
};

const permissionsText = (role: Role): string => {
  const permissions: string[] = [];
  if (role.view) permissions.push('view');
  if (role.notes) permissions.push('annotate incidents');
  if (role.schedules) permissions.push('pause schedules');
  if (role.turns) permissions.push('release turns');
  if (role.reruns) permissions.push('pause reruns');
  for (const plan of role.start) permissions.push(`start ${plan}`);
  for (const plan of role.approve) permissions.push(`approve ${plan}`);
  return permissions.join(', ');
};

export const checkConsole = ({ file, nowMs }: FileToCheck): Findings => {
  const settings = readConsoleSettings(file);
  const { url, listen, servers, session, oidc, ldap, ci, roles } = settings;
  const shownSettings = {
    url,
    listen: formatHostAndPort(listen),
    'servers.endpoints': servers.endpoints.join(', '),
    'session.lifetime': formatDuration(session.lifetime),
    'session.recheck': formatDuration(session.recheck),
    ...(oidc && {
      'oidc.issuer': oidc.issuer,
      'oidc.client_id': oidc.client_id,
      'redirect URI': `${url}/login/callback`,
    }),
    ...(ldap && {
      'ldap.url': ldap.url,
      'ldap.user_base': ldap.user_base,
      'ldap.group_base': ldap.group_base,
    }),
  };
  const roleRows = Object.entries(roles).map(([name, role]) => [
    name,
    membersText(name, role, ci),
    permissionsText(role),
  ]);
  return {
    what: "a console's settings",
    tables: [
      { headings: ['SETTING', 'VALUE'], rows: Object.entries(shownSettings) },
      { headings: ['ROLE', 'WHO', 'MAY'], rows: roleRows },
    ],
    warnings: certificateWarnings(settings, nowMs),
    data: { settings: shownSettings, roles },
  };
};
