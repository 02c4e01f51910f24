/** The command dashboard: a local page that says what is wrong now. */
import type { Command } from 'commander';
import { wholeNumber } from './command-options.ts';
import type { CommandEnvironment } from './environment.ts';
import { locateProfile } from './profile-location.ts';
import { profileVariable } from './profile-places.ts';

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
  const profile = locateProfile(options.profile, environment);
  const port = options.port === undefined ? undefined : wholeNumber('--port', options.port, 1, 65_535);
  const { openDashboard } = await import('../dashboard/index.ts');
  const { serveUntilInterrupted } = await import('./served-page.ts');
  const { rememberedServers } = await import('./servers-directory.ts');
  const opened = await openDashboard({
    profile,
    ...rememberedServers(),
    advice:
      'Open the link that the command futurestore dashboard printed when it started. If that link has been used, start the command again.',
    ...(options.tokenFile !== undefined && { tokenFile: options.tokenFile }),
    ...(port !== undefined && { port }),
  });
  await serveUntilInterrupted(environment, opened, { name: 'the dashboard', open: options.open });
};

export const addDashboardCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('dashboard')
    .description('serve a page on this machine that says what is wrong now, and open it in a browser')
    .option(
      '--profile <file>',
      `the client's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .option('--token-file <file>', 'a file with a token (JWT), instead of the one in the profile')
    .option('--port <n>', 'the port on 127.0.0.1 (default: 7470, or another one if that is taken)')
    .option('--no-open', 'only print the link')
    .action((options: DashboardCommandOptions) => dashboard(environment, options));
};
