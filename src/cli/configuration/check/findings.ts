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
  /** The effective values. They never include a secret. */
  readonly tables: readonly FoundTable[];
  /** Things that work, but may be unintended or expire soon. */
  readonly warnings: readonly string[];
  /** For --json. */
  readonly data: Readonly<Record<string, unknown>>;
}

export interface FileToCheck {
  /** An absolute path. */
  readonly file: string;
  /** Milliseconds since 1970. */
  readonly nowMs: number;
  /** Accept policies that make a whole realm administrators. */
  readonly force?: boolean;
}
