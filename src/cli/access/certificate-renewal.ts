/**
 * Renews certificates, CAs and revocation lists in the cluster directory, for `cert renew`. A renewed certificate keeps its
 * file, its names and, by default, its key.
 */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { readTextFile, UnusableFileError } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { certificateFacts, isIssuedBy, RevocationList, validityState } from '../../lib/certificates/index.ts';
import { renewAuthority, renewLeaf, renewRevocationList } from '../../lib/issuing/index.ts';
import type { Credentials, Renewal } from '../../lib/issuing/index.ts';
import { administratorName } from '../../protocol/scopes/index.ts';
import {
  readClusterFile,
  serverDirectoryOf,
  serverIdsIn,
  writePrivate,
  writePublic,
} from '../cluster/cluster-files.ts';
import { findCredentials } from './certificate-inventory.ts';
import { shellWord } from '../command/output.ts';

export interface RenewalRequest extends Renewal {
  readonly directory: string;
  /** Where relative paths begin. */
  readonly workingDirectory: string;
  /** Names of servers and agents, or paths of files. Empty: everything that has expired or expires soon. */
  readonly subjects: readonly string[];
  readonly nowMs: number;
}

export interface RenewedFile {
  readonly file: string;
  /** The path of the new private key; undefined if the old one stays. */
  readonly key: string | undefined;
  readonly kind: 'certificate' | 'authority' | 'revocation list';
  readonly untilMs: number;
}

const configurationError = (message: string): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', message);

/** An authority of the directory. Its key may be kept elsewhere. */
interface OwnAuthority {
  readonly file: string;
  readonly certificate: string;
  readonly keyFile: string;
}

const ownAuthorities = async (directory: string): Promise<OwnAuthority[]> => {
  const ca = join(directory, 'ca');
  // Read only for its error message, in case this is not a cluster directory.
  await readClusterFile(join(ca, 'servers.pem'));
  const authorities: OwnAuthority[] = [];
  for (const name of (await readdir(ca)).filter((one) => one.endsWith('.pem')).sort()) {
    const file = join(ca, name);
    const keyFile = file.replace(/\.pem$/, '.key');
    // The folder also has revocation lists, and certificates of outside authorities such as Puppet's.
    const isOwn = name === 'servers.pem' || name === 'agents.pem' || existsSync(keyFile);
    if (isOwn) authorities.push({ file, certificate: await readClusterFile(file), keyFile });
  }
  return authorities;
};

const textOf = (file: string): string => {
  try {
    return readTextFile(file, { isLenient: true });
  } catch (error) {
    throw error instanceof UnusableFileError ? configurationError(`${file} ${error.message}`) : error;
  }
};

/** Reads the certificate again, since it may just have been renewed. */
const credentialsOf = async ({ file, keyFile }: OwnAuthority): Promise<Credentials> => {
  if (existsSync(keyFile))
    return { certificate: await readClusterFile(file), privateKey: await readClusterFile(keyFile) };
  throw configurationError(
    `the CA's private key (${keyFile}) is missing: run this command on the machine that has the key`,
  );
};

/** Undefined if the file is not a readable certificate. */
const commonNameIn = (file: string): string | undefined => {
  try {
    return certificateFacts(textOf(file)).name;
  } catch {
    return undefined;
  }
};

/** The certificates in a server's directory: `init` names them server.pem and peer.pem. */
interface ServerFiles {
  readonly files: readonly string[];
  /** The common names in these files. */
  readonly names: readonly string[];
}

/** The newest server comes first. Names can repeat: a replacement has the old server's name, and the old directory may still exist. */
const serversIn = async (directory: string): Promise<ServerFiles[]> => {
  const servers: ServerFiles[] = [];
  for (const id of await serverIdsIn(directory)) {
    const folder = serverDirectoryOf(directory, id);
    const files = (await readdir(folder))
      .filter((file) => file.endsWith('.pem'))
      .map((file) => join(folder, file));
    const names = files.map(commonNameIn);
    servers.push({
      files: files.filter((_, index) => names[index] !== undefined),
      names: names.filter((name) => name !== undefined),
    });
  }
  return servers;
};

const filesOfServer = async (directory: string, name: string): Promise<readonly string[]> =>
  (await serversIn(directory)).find(({ names }) => names.includes(name))?.files ?? [];

/** The certificates of servers that have been replaced. They are not renewed, because they would not match the new server's keys. */
const filesOfReplacedServers = async (directory: string): Promise<string[]> => {
  const servers = await serversIn(directory);
  const isReplaced = ({ names }: ServerFiles, index: number): boolean => {
    const newerServers = servers.slice(0, index);
    return newerServers.some((newer) => names.every((name) => newer.names.includes(name)));
  };
  return servers.filter(isReplaced).flatMap(({ files }) => files);
};

const listAdvice = (directory: string): string =>
  `list the certificates with futurestore cert list --dir ${shellWord(directory)}`;

/** Resolves an argument of `cert renew`: a path, or the name of the administrator, an agent or a server. */
const filesOfSubject = async (request: RenewalRequest, subject: string): Promise<readonly string[]> => {
  const { directory, workingDirectory } = request;
  if (subject.includes('/')) {
    const candidates = [resolve(workingDirectory, subject), resolve(directory, subject)];
    const file = candidates.find((candidate) => existsSync(candidate));
    if (file === undefined) throw configurationError(`${subject} does not exist: ${listAdvice(directory)}`);
    return [file];
  }
  if (subject === administratorName) return [join(directory, `${administratorName}.pem`)];
  const agentFile = join(directory, 'agents', `${subject}.pem`);
  const serverFiles = await filesOfServer(directory, subject);
  const isAgent = existsSync(agentFile);
  const isServer = serverFiles.length > 0;
  if (isAgent && isServer)
    throw configurationError(
      `${subject} is both a server and an agent: specify the file, such as ${agentFile}`,
    );
  if (isAgent) return [agentFile];
  if (isServer) return serverFiles;
  throw configurationError(
    `${directory} has no certificate for a server or agent named ${JSON.stringify(subject)}: ${listAdvice(directory)}`,
  );
};

/** The files with credentials that have expired or expire soon. */
const dueFiles = async ({ directory, nowMs }: RenewalRequest): Promise<string[]> => {
  const { found } = await findCredentials([directory]);
  const replaced = await filesOfReplacedServers(directory);
  return found
    .filter((one) => ['ends soon', 'expired'].includes(validityState(one, nowMs)))
    .flatMap(({ files }) => {
      // A CA's certificate is in several files, because agents' profiles have copies. Take the original: `renewCopies` updates the rest.
      const original = files.find((file) => file.startsWith(join(directory, 'ca', '/'))) ?? files[0];
      return original === undefined || replaced.includes(original) ? [] : [original];
    });
};

const certificatePattern = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----\n?/;
const listPattern = /-----BEGIN X509 CRL-----[\s\S]*?-----END X509 CRL-----\n?/g;

/** A PEM block that one of the directory's CAs has signed: a certificate, or one of a file's revocation lists. */
interface Renewable {
  readonly file: string;
  readonly pem: string;
  readonly kind: RenewedFile['kind'];
  readonly authority: OwnAuthority;
}

/** The file's PEM blocks that one of `authorities` has signed. In a certificate chain, only the first certificate is considered. */
const renewablesIn = (file: string, authorities: readonly OwnAuthority[]): Renewable[] => {
  const text = textOf(file);
  const pem = certificatePattern.exec(text)?.[0];
  if (pem !== undefined) {
    const certificate = new X509Certificate(pem);
    const authority = authorities.find((one) =>
      isIssuedBy(certificate, new X509Certificate(one.certificate)),
    );
    return authority === undefined
      ? []
      : [{ file, pem, kind: certificate.ca ? 'authority' : 'certificate', authority }];
  }
  const renewables: Renewable[] = [];
  for (const [list] of text.matchAll(listPattern)) {
    const parsed = new RevocationList(list);
    for (const authority of authorities) {
      if (parsed.isSignedBy(new X509Certificate(authority.certificate)) === true)
        renewables.push({ file, pem: list, kind: 'revocation list', authority });
    }
  }
  return renewables;
};

const renewOne = async (renewable: Renewable, request: RenewalRequest): Promise<RenewedFile> => {
  const { file, pem, kind } = renewable;
  const { nowMs } = request;
  const credentials = await credentialsOf(renewable.authority);
  const replaceWith = async (renewed: string): Promise<void> => {
    const text = textOf(file);
    const newText = text.replace(pem, () => renewed);
    return writePublic(file, newText);
  };
  switch (kind) {
    case 'revocation list': {
      const list = await renewRevocationList(credentials, pem, nowMs);
      await replaceWith(list);
      return {
        file,
        key: undefined,
        kind,
        untilMs: new RevocationList(list).untilMs ?? nowMs,
      };
    }
    case 'authority': {
      const before = textOf(file);
      const certificate = await renewAuthority(credentials, nowMs);
      await replaceWith(certificate);
      await renewCopies(request.directory, before, textOf(file));
      return { file, key: undefined, kind, untilMs: expiryOf(certificate) };
    }
    case 'certificate': {
      const { certificate, privateKey } = await renewLeaf(credentials, pem, request, nowMs);
      let keyFile: string | undefined;
      if (privateKey !== undefined) {
        // The new key of web1.pem goes into web1.key.
        keyFile = file.replace(/(\.[a-z]+)?$/, '.key');
        await writePrivate(keyFile, privateKey);
      }
      await replaceWith(certificate);
      return { file, key: keyFile, kind, untilMs: expiryOf(certificate) };
    }
    default:
      return kind satisfies never;
  }
};

const expiryOf = (certificate: string): number => certificateFacts(certificate).untilMs;

/**
 * Updates the copies of a renewed CA. Agents' profiles have the servers' authority as agents/NAME.ca, and the agents' authority at the
 * end of agents/NAME.pem.
 */
const renewCopies = async (directory: string, old: string, renewed: string): Promise<void> => {
  const agents = join(directory, 'agents');
  if (!existsSync(agents)) return;
  for (const name of (await readdir(agents)).filter((one) => /\.(ca|pem)$/.test(one))) {
    const file = join(agents, name);
    const text = textOf(file);
    if (text.endsWith(old)) await writePublic(file, text.slice(0, -old.length) + renewed);
  }
};

/** A certificate cannot be valid for longer than its CA, so the CA must be renewed first. */
const authoritiesFirst = (renewables: readonly Renewable[]): readonly Renewable[] => [
  ...renewables.filter(({ kind }) => kind === 'authority'),
  ...renewables.filter(({ kind }) => kind !== 'authority'),
];

export interface RenewalResult {
  readonly renewed: readonly RenewedFile[];
  /** Certificates and lists that outside authorities have signed, and have to renew. */
  readonly externallySigned: readonly string[];
}

/**
 * Renews the request's subjects. Throws CONFIGURATION_INVALID, before anything is changed, if a subject does not exist, if a CA's private
 * key is missing, or if all subjects were signed by outside CAs.
 */
export const renewCredentials = async (request: RenewalRequest): Promise<RenewalResult> => {
  const { directory, subjects, hosts: hostNamesToAdd } = request;
  const authorities = await ownAuthorities(directory);
  const filesBySubject = await Promise.all(subjects.map((subject) => filesOfSubject(request, subject)));
  const files = new Set(subjects.length === 0 ? await dueFiles(request) : filesBySubject.flat());
  const contents = [...files].map((file) => ({ file, renewables: renewablesIn(file, authorities) }));
  const outside = contents.filter((content) => content.renewables.length === 0).map(({ file }) => file);
  const renewables = authoritiesFirst(contents.flatMap((content) => content.renewables));

  if (subjects.length > 0 && renewables.length === 0) {
    throw configurationError(
      `no CA in ${directory} signed ${outside.join(', ')}: have it renewed by the CA that issued it`,
    );
  }
  const caOrList = renewables.find(({ kind }) => kind !== 'certificate');
  if (hostNamesToAdd.length > 0 && caOrList !== undefined)
    throw configurationError(
      `${caOrList.file} is not a server or agent certificate, so names cannot be added to it`,
    );
  // Throws for a missing CA key before any file is changed.
  for (const { authority } of renewables) await credentialsOf(authority);

  const renewed: RenewedFile[] = [];
  for (const renewable of renewables) renewed.push(await renewOne(renewable, request));
  return { renewed, externallySigned: outside };
};
