/** Finds the certificates and revocation lists in directories and files, for `cert list`. */
import type { Dirent } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { dirname, extname, join, resolve } from 'node:path';
import { parseAllDocuments, visit } from 'yaml';
import { alternativeNamesOf } from '../../lib/issuing/index.ts';
import { decodeTextFile } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { CredentialFacts, PemCredential } from '../../lib/certificates/index.ts';
import { credentialsIn } from '../../lib/certificates/index.ts';

export interface FoundCredential extends CredentialFacts {
  /** The subject's alternative names. */
  readonly names: readonly string[];
  /** All files that contain it, since agents' profiles have copies of the authority. */
  readonly files: readonly string[];
}

/** A file of revocation lists may have 4 MiB. */
const fileBytesMax = 8 * 1024 * 1024;
const credentialEndings: ReadonlySet<string> = new Set(['.pem', '.crt', '.cer', '.cert', '.ca', '.crl']);
/** Configurations, policies and profiles: they name files elsewhere, or contain certificates. */
const yamlEndings: ReadonlySet<string> = new Set(['.yaml', '.yml']);

export interface InventoryResult {
  /** What ends first comes first. */
  readonly found: readonly FoundCredential[];
  /** Damaged certificates and lists, for people. */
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

  async look(path: string, isNamed: boolean): Promise<void> {
    if (this.#visited.has(path)) return;
    this.#visited.add(path);
    const about = await stat(path).catch((error: unknown) => {
      if (isNamed) throw unreadable(path, error);
    });
    if (about?.isDirectory() === true) await this.#lookInFolder(path, isNamed);
    else if (about?.isFile() === true && about.size <= fileBytesMax && (isNamed || isOfInterest(path)))
      await this.#lookInFile(path, isNamed);
  }

  async #lookInFolder(folder: string, isNamed: boolean): Promise<void> {
    const entries = await readdir(folder, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
      if (isNamed) throw unreadable(folder, error);
      return [];
    });
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      // A link to a folder may lead in a circle.
      if (entry.isDirectory() || isOfInterest(entry.name)) await this.look(join(folder, entry.name), false);
    }
  }

  async #lookInFile(file: string, isNamed: boolean): Promise<void> {
    let text: string;
    try {
      text = decodeTextFile(await readFile(file)) ?? '';
    } catch (error) {
      if (isNamed) throw unreadable(file, error);
      return;
    }
    for (const credential of credentialsIn(text)) this.#add(credential, file);
    if (yamlEndings.has(extname(file)))
      for (const path of pathsIn(text)) await this.look(resolve(dirname(file), path), false);
  }

  #add({ kind, pem, facts }: PemCredential, file: string): void {
    if (facts === undefined) {
      this.#problems.push(`${file} contains a damaged ${kind}: export it again`);
      return;
    }
    const key = pem.replaceAll(/\s/g, '');
    const known = this.#found.get(key);
    const names = kind === 'certificate' ? alternativeNamesOf(pem) : [];
    if (known === undefined) this.#found.set(key, { ...facts, names, files: [file] });
    else if (!known.files.includes(file)) known.files.push(file);
  }
}

const isOfInterest = (path: string): boolean =>
  credentialEndings.has(extname(path)) || yamlEndings.has(extname(path));

const unreadable = (path: string, error: unknown): FuturestoreError => {
  const why = error instanceof Error && 'code' in error ? String(error.code) : String(error);
  return new FuturestoreError(
    'CONFIGURATION_INVALID',
    `cannot read ${path} (${why}): specify a directory or a file that contains certificates`,
    { cause: error },
  );
};

/** Whatever in a YAML file may be the path of a file with certificates. */
const pathsIn = (text: string): string[] => {
  const paths: string[] = [];
  for (const document of parseAllDocuments(text)) {
    if (!('contents' in document)) continue;
    visit(document, {
      Scalar: (_, { value }) => {
        if (typeof value === 'string' && isOfInterest(value)) paths.push(value);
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
  for (const path of paths) await inventory.look(path, true);
  return inventory.result;
};
