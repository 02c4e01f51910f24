/** The console of `futurestore dev --console`. It needs no identity provider, because its two people get login links. */
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { connectWithProfile, loadProfile, type Client } from '../../client/index.ts';
import { createLoginLink, newConsoleKey, siteKey, startConsole, withConsole } from '../../console/index.ts';
import type { ConsoleSettings, RunningConsole } from '../../console/index.ts';
import { planDirectory, publishPlans, type OperationContext } from '../../orchestration/operations/index.ts';
import { canonicalJson, type PolicyDocument } from '../../protocol/scopes/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { oneLine } from '../command/exit-codes.ts';
import { readConsoleSettings } from '../configuration/console/read.ts';
import { addConsoleToFile } from '../console/policy-file.ts';
import { LogOutput } from '../daemons/log-output.ts';
import { createLogger } from '../daemons/logger.ts';
import { serversMax } from './cluster-directory.ts';
import { adminProfileOf } from './cluster-files.ts';

const timeoutMs = 30_000;
const linkValidMs = 12 * 3_600_000;

const people = [
  { name: 'dora', roles: ['developers'], description: 'may only start the plan deploy' },
  { name: 'remy', roles: ['staff', 'release-managers'], description: 'sees everything, and approves' },
];

const settingsText = (directory: string): string => {
  const { endpoints } = loadProfile(adminProfileOf(directory));
  // The first port after those of the servers.
  const port = Math.min(...endpoints.map((endpoint) => Number(new URL(endpoint).port))) + serversMax;
  const settings = {
    url: `http://127.0.0.1:${port}`,
    servers: { endpoints, ca: 'ca/servers.pem' },
    roles: {
      staff: { view: true, notes: true, schedules: true, turns: true, reruns: true },
      developers: { start: ['deploy'] },
      'release-managers': { approve: ['deploy'] },
    },
    key: newConsoleKey(),
  };
  return `# The console of futurestore dev --console. Its settings: docs/reference/console.md\n${stringify(settings)}`;
};

export class DevConsole {
  readonly #directory: string;
  readonly #settings: ConsoleSettings;
  #closeLog: (() => void) | undefined;
  #running: RunningConsole | undefined;

  /** Adds the console to the policy file, so it must be called before the servers start. */
  constructor(directory: string) {
    const file = join(directory, 'console.yaml');
    if (!existsSync(file)) writeFileSync(file, settingsText(directory), { mode: 0o600 });
    this.#directory = directory;
    this.#settings = readConsoleSettings(file);
    addConsoleToFile(join(directory, 'policy.yaml'), this.#settings);
  }

  /** Starts the console, and publishes the plan if there is one. Returns the login links to print, or '' if aborted. */
  async start(
    environment: CommandEnvironment,
    plan: string | undefined,
    signal: AbortSignal,
  ): Promise<string> {
    const settings = this.#settings;
    const client = connectWithProfile(adminProfileOf(this.#directory));
    try {
      await this.#addToAppliedPolicies(client);
      const descriptor = openSync(join(this.#directory, 'console.log'), 'a', 0o600);
      const output = new LogOutput({ descriptor, mayBlock: true });
      this.#closeLog = () => output.end(() => closeSync(descriptor));
      this.#running = await startConsole({
        settings,
        logger: createLogger({ level: 'info' }, output),
      });
      if (plan !== undefined)
        await publishPlans(this.#operationContext(environment, client), { plan }).catch((error: unknown) => {
          environment.stderr.write(`futurestore: cannot publish ${plan}: ${oneLine(String(error))}\n`);
        });
      // Login links need the record that the console publishes about itself once it has connected.
      await client.await(siteKey, { timeoutMs, signal });
      let text = '\nConsole (open the second link in a private window):\n';
      for (const { name, roles, description } of people) {
        // The user may have removed a role from console.yaml.
        if (!roles.every((role) => role in settings.roles)) continue;
        const link = await createLoginLink(client, { name, roles }, { validMs: linkValidMs, timeoutMs });
        text += `  ${name} ${description}:\n    ${link}\n`;
      }
      return text;
    } catch (error) {
      if (signal.aborted) return '';
      throw error;
    } finally {
      await client.close();
    }
  }

  #operationContext({ stderr }: CommandEnvironment, client: Client): OperationContext {
    return {
      client,
      timeoutMs,
      source: planDirectory(this.#directory),
      now: Date.now,
      notify: ({ text }) => void stderr.write(`futurestore: ${oneLine(text)}\n`),
    };
  }

  /** Adds the console to the applied policies, because they override the policy file. Revision 0 means that none have been applied. */
  async #addToAppliedPolicies(client: Client): Promise<void> {
    const { revision, document } = await client.access({ timeoutMs });
    if (revision === 0) return;
    const changed = withConsole(
      JSON.parse(Buffer.from(document).toString()) as PolicyDocument,
      this.#settings,
    );
    await client.applyPolicies(Buffer.from(canonicalJson(changed)), { ifRevision: revision, timeoutMs });
  }

  async close(): Promise<void> {
    await this.#running?.close();
    this.#closeLog?.();
  }
}
