/** Finds the certificates and revocation lists in directories and files, for `cert list`. */
import type { Dirent } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { dirname, extname, join, resolve } from 'node:path';
import { parseAllDocuments, visit } from 'yaml';
import { alternativeNamesOf } from '../../lib/issuing/index.ts';
import { EncodingError, readTextFile } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { CredentialFacts, PemCredential } from '../../lib/certificates/index.ts';
import { credentialsIn } from '../../lib/certificates/index.ts';

export interface FoundCredential extends CredentialFacts {
  /** The subject's alternative names. */
  readonly names: readonly string[];
  /** All files that contain it, since agents' profiles have copies of the authority. */
  readonly files: readonly string[];
}

/** Larger files are skipped. This leaves room for a file of revocation lists, which may have 4 MiB. */
const fileBytesMax = 8 * 1024 * 1024;
const credentialExtensions: ReadonlySet<string> = new Set(['.pem', '.crt', '.cer', '.cert', '.ca', '.crl']);
/** Configurations, policies and profiles: they name files elsewhere, or contain certificates. */
const yamlExtensions: ReadonlySet<string> = new Set(['.yaml', '.yml']);

export interface InventoryResult {
  /** Sorted by expiry, earliest first. */
  readonly found: readonly FoundCredential[];
  /** Messages about damaged certificates and lists. */
  readonly problems: readonly string[];
}

class Inventory {
  readonly #found = new Map<string, Omit<FoundCredential, 'files'> & { readonly files: string[] }>();
  readonly #visited = new Set<string>();
  readonly #problems: string[] = [];

  get result(): InventoryResult {
    const found = [...this.#found.values()];
    found.sort((a, b) => a.untilMs - b.untilMs || (a.name < b.name ? -1 : 1));
    return { found, problems: this.#problems };
  }

  /** `isExplicit`: the user specified this path, so a failure to read it is an error. */
  async scan(path: string, isExplicit: boolean): Promise<void> {
    if (this.#visited.has(path)) return;
    this.#visited.add(path);
    const stats = await stat(path).catch((error: unknown) => {
      if (isExplicit) throw unreadable(path, error);
      return undefined;
    });
    if (stats === undefined) return;
    const mayHaveCredentials = isExplicit || hasKnownExtension(path);
    if (stats.isDirectory()) await this.#scanDirectory(path, isExplicit);
    else if (stats.isFile() && stats.size <= fileBytesMax && mayHaveCredentials)
      await this.#scanFile(path, isExplicit);
  }

  async #scanDirectory(folder: string, isExplicit: boolean): Promise<void> {
    const entries = await readdir(folder, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
      if (isExplicit) throw unreadable(folder, error);
      return [];
    });
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      // `isDirectory` is false for a symbolic link. Links could form a cycle, so only those with a known extension are followed.
      if (entry.isDirectory() || hasKnownExtension(entry.name))
        await this.scan(join(folder, entry.name), /* isExplicit */ false);
    }
  }

  async #scanFile(file: string, isExplicit: boolean): Promise<void> {
    let text: string;
    try {
      text = readTextFile(file, { isLenient: true });
    } catch (error) {
      if (isExplicit) throw unreadable(file, error);
      return;
    }
    for (const credential of credentialsIn(text)) this.#add(credential, file);
    if (yamlExtensions.has(extname(file)))
      for (const path of pathsIn(text)) await this.scan(resolve(dirname(file), path), /* isExplicit */ false);
  }

  #add({ kind, pem, facts }: PemCredential, file: string): void {
    if (facts === undefined) {
      this.#problems.push(`${file} contains a damaged ${kind}: export it again`);
      return;
    }
    const key = pem.replaceAll(/\s/g, '');
    const existing = this.#found.get(key);
    const names = kind === 'certificate' ? alternativeNamesOf(pem) : [];
    if (existing === undefined) this.#found.set(key, { ...facts, names, files: [file] });
    else if (!existing.files.includes(file)) existing.files.push(file);
  }
}

const hasKnownExtension = (path: string): boolean =>
  credentialExtensions.has(extname(path)) || yamlExtensions.has(extname(path));

const unreadable = (path: string, error: unknown): FuturestoreError => {
  if (error instanceof EncodingError)
    return new FuturestoreError('CONFIGURATION_INVALID', `${path} ${error.message}`);
  const why = error instanceof Error && 'code' in error ? String(error.code) : String(error);
  return new FuturestoreError(
    'CONFIGURATION_INVALID',
    `cannot read ${path} (${why}): specify a directory or a file that contains certificates`,
    { cause: error },
  );
};

/** The strings in a YAML file that could be paths of certificate files. */
const pathsIn = (text: string): string[] => {
  const paths: string[] = [];
  for (const document of parseAllDocuments(text)) {
    if (!('contents' in document)) continue;
    visit(document, {
      Scalar: (_, { value }) => {
        if (typeof value === 'string' && hasKnownExtension(value)) paths.push(value);
      },
    });
  }
  return paths;
};

/**
 * The certificates and revocation lists below these paths, and in files that configurations there name. Throws
 * CONFIGURATION_INVALID if a path cannot be read.
 */
export const findCredentials = async (paths: readonly string[]): Promise<InventoryResult> => {
  const inventory = new Inventory();
  for (const path of paths) await inventory.scan(path, /* isExplicit */ true);
  return inventory.result;
};
