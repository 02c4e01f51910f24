/** The command dashboard: serves a local page that shows current problems. */
import type { Command } from 'commander';
import { setV8Flags } from '../../lib/garbage/index.ts';
import { wholeNumber } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { locateProfile } from '../command/profile-location.ts';
import { profileVariable } from '../command/profile-places.ts';
import { openDashboard } from '../../console/index.ts';
import { serveUntilInterrupted } from '../command/served-page.ts';
import { rememberedServers } from '../command/servers-directory.ts';

interface DashboardCommandOptions {
  readonly profile?: string;
  readonly tokenFile?: string;
  readonly port?: string;
  readonly open: boolean;
}

const dashboard = async (
  environment: CommandEnvironment,
  options: DashboardCommandOptions,
): Promise<void> => {
  setV8Flags('dashboardHeap');
  const profile = locateProfile(options.profile, environment);
  const port = options.port === undefined ? undefined : wholeNumber('--port', options.port, 1, 65_535);
  const opened = await openDashboard({
    profile,
    ...rememberedServers(),
    advice:
      'Open the link that futurestore dashboard printed when it started. If that link has been used, restart the command.',
    ...(options.tokenFile !== undefined && { tokenFile: options.tokenFile }),
    ...(port !== undefined && { port }),
  });
  await serveUntilInterrupted(environment, opened, { name: 'the dashboard', open: options.open });
};

export const addDashboardCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('dashboard')
    .description('serve the dashboard on this machine, and open it in a browser')
    .option(
      '--profile <file>',
      `the client's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .option('--token-file <file>', 'a file with a token (JWT), instead of the one in the profile')
    .option('--port <n>', 'the port on 127.0.0.1 (default: 7470, or a free port if that is in use)')
    .option('--no-open', 'only print the link')
    .action((options: DashboardCommandOptions) => dashboard(environment, options));
};
