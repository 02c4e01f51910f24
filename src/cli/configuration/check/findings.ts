/** The kinds of files that `check-config` checks, and what it reports for a valid file. */

export const fileKinds = [
  'server',
  'profile',
  'policy',
  'expectations',
  'certificate',
  'private-key',
  'revocation-list',
  'token',
  'key-set',
  'net',
  'snapshot',
  'console',
] as const;

export type FileKind = (typeof fileKinds)[number];

export interface FoundTable {
  readonly headings: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export interface Findings {
  /** What the file is, such as "a client's profile". */
  readonly what: string;
  /** What counts. Never has a secret. */
  readonly tables: readonly FoundTable[];
  /** What works, but was perhaps not meant or will end soon. */
  readonly warnings: readonly string[];
  /** For --json. */
  readonly data: Readonly<Record<string, unknown>>;
}

export interface FileToCheck {
  /** Absolute. */
  readonly file: string;
  /** Milliseconds since 1970. */
  readonly nowMs: number;
}
