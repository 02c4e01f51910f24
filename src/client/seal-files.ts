/**
 * Loads the files for sealing and opening values: the client's certificate and key, and its readers' CA certificates.
 *
 * A reader is a node for which a value is sealed (encrypted). Its certificate is checked against a `Trust`: CAs (`authorities`) and their
 * revocation lists (`lists`).
 */
import { dirname, join } from 'node:path';
import { certificatesIn, issuersOf } from '../lib/certificates/index.ts';
import { readTextFile } from '../lib/text/index.ts';
import { loadProfile, sectionOfProfile } from './profile.ts';
import type { Profile } from './profile.ts';
import { Seals } from './sealed/index.ts';
import type { Trust } from './sealed/index.ts';

/** Reads a text file. Returns '' if it cannot be read. */
const readOptionalFile = (path: string): string => {
  try {
    return readTextFile(path, { isLenient: true });
  } catch {
    return '';
  }
};

/** Keeps only the CAs that signed the client's own certificate, so that no other CA in these files becomes trusted. */
const signersOf = (cert: string, pems: readonly string[]): readonly string[] => {
  const [ownCertificate] = certificatesIn(cert);
  if (ownCertificate === undefined) return [];
  return issuersOf(ownCertificate, pems.flatMap(certificatesIn)).map((authority) => authority.toString());
};

/** The folder of the client's certificate file. The profile's own folder if its `cert` is missing or inline PEM. */
const certificateFolderOf = (profilePath: string): string => {
  const setting = sectionOfProfile(profilePath, 'cert');
  if (typeof setting?.value === 'string' && !setting.value.includes('-----BEGIN'))
    return dirname(setting.pathOf(setting.value));
  return dirname(profilePath);
};

/** The PEM in the profile's `readers_ca`, or in the file that it names. Undefined if that is not set. */
const readReadersCa = (profilePath: string): string | undefined => {
  const setting = sectionOfProfile(profilePath, 'readers_ca');
  if (setting === undefined) return undefined;
  const text = typeof setting.value === 'string' ? setting.value : '';
  const pem = text.includes('-----BEGIN') ? text : readOptionalFile(setting.pathOf(text));
  if (pem.includes('-----BEGIN CERTIFICATE-----')) return pem;
  throw setting.invalid([`${setting.located('readers_ca')} must name a PEM file with the readers' CA`]);
};

/** The CAs that are trusted for readers: the profile's `readers_ca`, or else the client's own CA and the nodes' CAs. */
const trustOf = (profilePath: string, cert: string, ca: string): Trust => {
  const profileFolder = dirname(profilePath);
  const certificateFolder = certificateFolderOf(profilePath);
  // These revocation lists apply even with `readers_ca`, because Puppet keeps them current, unlike a copy.
  const lists = [
    readOptionalFile(join(certificateFolder, '..', 'crl.pem')),
    readOptionalFile(join(profileFolder, 'ca', 'puppet-crl.pem')),
  ];
  const readersCa = readReadersCa(profilePath);
  // The same file may also contain revocation lists.
  if (readersCa !== undefined) return { authorities: [readersCa], lists: [readersCa, ...lists] };

  // Look for the client's own CA also where Puppet and `futurestore cert` store theirs.
  const puppetCa = readOptionalFile(join(certificateFolder, 'ca.pem'));
  const futurestoreCa = readOptionalFile(join(profileFolder, '..', 'ca', 'agents.pem'));
  const ownCas = signersOf(cert, [cert, ca, puppetCa, futurestoreCa]);
  // These files exist only beside an administrator's profile, in the directory that `futurestore init` created.
  const nodeCas = ['agents.pem', 'puppet.pem'].map((name) =>
    readOptionalFile(join(profileFolder, 'ca', name)),
  );
  return { authorities: [...ownCas, ...nodeCas].filter((pem) => pem !== ''), lists };
};

/** `initial`: the profile as the client has loaded it at its start. */
export const sealsOfProfile = (profilePath: string, initial?: Profile): Seals => {
  let lastLoaded = initial;
  return new Seals(() => {
    try {
      lastLoaded = loadProfile(
        profilePath,
        /* hasToken, so a certificate is optional */ true,
        lastLoaded?.cert,
      );
    } catch (error) {
      // During a renewal, only one of the files may have been replaced yet. Keep using the previous profile.
      if (lastLoaded === undefined) throw error;
    }
    const { ca, ...credentials } = lastLoaded;
    return { ...credentials, trust: () => trustOf(profilePath, credentials.cert ?? '', ca) };
  });
};

export interface SealingOptions {
  readonly ca: string | Buffer;
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
  readonly readersCa?: string | Buffer;
}

export const sealsWith = ({ ca, cert, key, readersCa }: SealingOptions): Seals =>
  new Seals(() => ({
    ...(cert !== undefined && { cert: String(cert) }),
    ...(key !== undefined && { key: String(key) }),
    trust: () =>
      readersCa === undefined
        ? { authorities: signersOf(String(cert), [String(cert), String(ca)]), lists: [] }
        : { authorities: [String(readersCa)], lists: [String(readersCa)] },
  }));
