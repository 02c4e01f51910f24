/**
 * The `futurestore` command, for users and scripts. It also assembles the other modules into processes.
 *
 * Owns the command line, its exit codes, the cluster directory (certificates, configurations, profiles) and server
 * configurations. May call the entry point of every module; no module calls it. Only the code of the requested command is
 * loaded, so `futurestore get` takes little longer than starting Node.js.
 *
 * Guarantees:
 * - Standard output contains only data. A failure prints at most one line to standard error, with the next step.
 * - The exit code identifies the kind of failure.
 * - A sensitive value is printed only by `get` and `await` of its own key, and no error message contains a secret.
 *
 * The process starts in futurestore.ts. testing.ts is the entry point of `futurestore/testing`.
 */
export type { CommandClient, CommandEnvironment } from './command/environment.ts';
export { run } from './program.ts';
