/** Reads a Puppet CA, so that nodes can connect with their existing Puppet certificates. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { FuturestoreError } from '../../protocol/index.ts';
import { readPemFile, readText } from '../daemons/server-files.ts';

export interface PuppetCa {
  /** PEM: the intermediate and the root. */
  readonly authorities: string;
  /** The revocation list as PEM. Undefined if the user has chosen to do without. */
  readonly list: string | undefined;
  /** The certname of the Puppet server, which its CA is named for by default. */
  readonly server: string | undefined;
}

const readRevocationList = (file: string): string => {
  const list = readText(file, "the revocation list of Puppet's CA");
  if (list.includes('-----BEGIN X509 CRL-----')) return list;
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `${file} is not a revocation list: specify the ca_crl.pem of Puppet's CA`,
  );
};

/** The CA keeps its own revocation list next to its certificate. A Puppet agent's copy is not used, because it becomes stale. */
const findDefaultListFile = (certificateFile: string): string => {
  const file = join(dirname(certificateFile), 'ca_crl.pem');
  if (existsSync(file)) return file;
  throw new FuturestoreError(
    'CONFIGURATION_INVALID',
    `${file} does not exist, and without a revocation list, nodes that Puppet's CA has revoked could connect: ` +
      "specify the CA's ca_crl.pem with --puppet-crl FILE, or accept that with --no-puppet-crl",
  );
};

/** `listFile`: false for no revocation list, and undefined for the one next to `file`. */
export const readPuppetCa = (file: string, listFile: string | false | undefined): PuppetCa => {
  const authorities = readPemFile(file, "the certificate of Puppet's CA", 'certificate');
  const list = listFile === false ? undefined : readRevocationList(listFile ?? findDefaultListFile(file));
  const server = /^CN=Puppet CA: ([a-z0-9._-]+)$/m.exec(new X509Certificate(authorities).subject)?.[1];
  return { authorities, list, server };
};
