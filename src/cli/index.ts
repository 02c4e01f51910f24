/**
 * The command `futurestore`, which people and scripts call. It also puts the other rooms together into processes.
 *
 * Owns the command line, its exit codes, the cluster's directory (certificates, configurations, profiles) and server
 * configurations. May call the door of every room; no room calls it. Only the module of the command that runs is
 * loaded, so `futurestore get` takes little longer than the start of Node.js.
 *
 * Promises:
 * - Standard output has only data. Standard error has at most one line for a failure, which says what to do.
 * - The exit code tells the kind of failure.
 * - A sensitive value is printed only by `get` and `await` of its own key, and no secret is in an error message.
 *
 * The process begins in futurestore.ts.
 */
export type { CommandClient, CommandEnvironment } from './command/environment.ts';
export { run } from './program.ts';
