/** Parses where a policy variable's value comes from: the principal's name, a certificate's extension or a token's claim. */

import type { TlsIdentity } from './document.ts';

export type VariableSource =
  /** 'cn' or 'dns': the principal's name. The realm's `tls.identity` says which of the two it is. */
  | { readonly kind: 'name'; readonly identity: TlsIdentity }
  /** 'extension:pp_role' or 'oid:1.3.6.1.4.1.34380.1.1.13': an extension of the certificate. */
  | { readonly kind: 'extension'; readonly oid: string }
  /** 'claim:department' or 'claim:kubernetes.io.namespace': a claim of the token. See `claimOf`. */
  | { readonly kind: 'claim'; readonly name: string }
  /** 'list:groups': a claim of the token that has any number of values. Only bindings can use it. */
  | { readonly kind: 'list'; readonly name: string };

/** Extension values become segments of keys, so longer ones are ignored. */
export const extensionBytesMax = 127;

const registeredOidPrefix = '1.3.6.1.4.1.34380.1.1';
const authorizationOidPrefix = '1.3.6.1.4.1.34380.1.3';

/** The short names that Puppet gives to its certificate extensions (its manual, "CSR attributes and extensions"). */
const puppetExtensions: ReadonlyMap<string, string> = new Map([
  // In the order of their OIDs, which end in .1, .2 and so on.
  ...[
    'pp_uuid',
    'pp_instance_id',
    'pp_image_name',
    'pp_preshared_key',
    'pp_cost_center',
    'pp_product',
    'pp_project',
    'pp_application',
    'pp_service',
    'pp_employee',
    'pp_created_by',
    'pp_environment',
    'pp_role',
    'pp_software_version',
    'pp_department',
    'pp_cluster',
    'pp_provisioner',
    'pp_region',
    'pp_datacenter',
    'pp_zone',
    'pp_network',
    'pp_securitypolicy',
    'pp_cloudplatform',
    'pp_apptier',
    'pp_hostname',
  ].map((name, index) => [name, `${registeredOidPrefix}.${index + 1}`] as const),
  ['pp_authorization', `${authorizationOidPrefix}.1`],
  ['pp_auth_role', `${authorizationOidPrefix}.13`],
  ['pp_cli_auth', `${authorizationOidPrefix}.39`],
]);

const oidPattern = /^[0-2](\.(0|[1-9][0-9]{0,15})){1,31}$/;
/** A claim's name is often a URL. It has no spaces or control characters. */
const claimPattern = /^[\x21-\x7e]{1,256}$/;

/** undefined: the text is not a valid source. */
export function parseVariableSource(text: string): VariableSource | undefined {
  if (text === 'cn' || text === 'dns') return { kind: 'name', identity: text };
  const colon = text.indexOf(':');
  if (colon < 0) return undefined;
  const rest = text.slice(colon + 1);
  switch (text.slice(0, colon)) {
    case 'extension': {
      const oid = puppetExtensions.get(rest);
      return oid === undefined ? undefined : { kind: 'extension', oid };
    }
    case 'oid':
      return oidPattern.test(rest) ? { kind: 'extension', oid: rest } : undefined;
    case 'claim':
      return claimPattern.test(rest) ? { kind: 'claim', name: rest } : undefined;
    case 'list':
      return claimPattern.test(rest) ? { kind: 'list', name: rest } : undefined;
    default:
      return undefined;
  }
}
