/** Certificates for the other stores. They use P-256 as Futurestore does, so that no store pays for longer keys. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createAuthority, issueLeaf } from '../../src/lib/issuing/index.ts';

export interface CertificateFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Writes a CA and one certificate for 127.0.0.1 and localhost into the directory, for servers and clients. */
export const makeCertificates = async (directory: string): Promise<CertificateFiles> => {
  const authority = await createAuthority('benchmark', Date.now());
  const leaf = await issueLeaf(
    authority,
    { commonName: 'localhost', hosts: ['127.0.0.1', 'localhost'], server: true, client: true },
    Date.now(),
  );
  const files = {
    ca: join(directory, 'ca.pem'),
    cert: join(directory, 'server.pem'),
    key: join(directory, 'server.key'),
  };
  writeFileSync(files.ca, authority.certificate);
  writeFileSync(files.cert, leaf.certificate);
  writeFileSync(files.key, leaf.privateKey, { mode: 0o600 });
  return files;
};
