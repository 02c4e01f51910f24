/** Assembles all commands. */
import type { Command } from 'commander';
import type { CommandEnvironment } from './command/environment.ts';
import { programWithModules, runWith, withVersion, type CommandModule } from './command/run.ts';
import { readCommands, writeCommands } from './futures/modules.ts';

/** Only the module of the command that runs is loaded. A new command also needs a line in command/overview.ts. */
export const commandModules: readonly CommandModule[] = [
  {
    names: ['init', 'dev'],
    load: async () => (await import('./cluster/cluster-commands.ts')).addClusterCommands,
  },
  {
    names: ['host-files'],
    load: async () => (await import('./cluster/host-files-command.ts')).addHostFilesCommand,
  },
  { names: ['server'], load: async () => (await import('./daemons/server-command.ts')).addServerCommand },
  { names: ['cert'], load: async () => (await import('./access/cert-commands.ts')).addCertCommands },
  {
    names: ['member', 'transfer-leader'],
    load: async () => (await import('./cluster/member-commands.ts')).addMemberCommands,
  },
  {
    names: ['check-config'],
    load: async () => (await import('./configuration/check/command.ts')).addCheckConfigCommand,
  },
  { names: ['doctor'], load: async () => (await import('./doctor/command.ts')).addDoctorCommand },
  { names: ['bench'], load: async () => (await import('./bench/command.ts')).addBenchCommand },
  {
    names: ['dashboard'],
    load: async () => (await import('./daemons/dashboard-command.ts')).addDashboardCommand,
  },
  {
    names: ['console'],
    load: async () => (await import('./console/console-commands.ts')).addConsoleCommands,
  },
  {
    names: ['login', 'logout'],
    load: async () => (await import('./console/login-commands.ts')).addLoginCommands,
  },
  {
    names: ['drain', 'rebalance'],
    load: async () => (await import('./cluster/drain-commands.ts')).addDrainCommands,
  },
  {
    names: ['snapshot'],
    load: async () => (await import('./cluster/snapshot-commands.ts')).addSnapshotCommands,
  },
  { names: ['export'], load: async () => (await import('./bulk/export-command.ts')).addExportCommand },
  { names: ['import'], load: async () => (await import('./bulk/import-command.ts')).addImportCommand },
  { names: ['sizes'], load: async () => (await import('./bulk/sizes-command.ts')).addSizesCommand },
  { names: ['relay'], load: async () => (await import('./daemons/relay-command.ts')).addRelayCommand },
  {
    names: ['puppetdb'],
    load: async () => (await import('./daemons/puppetdb-command.ts')).addPuppetDbCommand,
  },
  { names: ['user'], load: async () => (await import('./access/user-commands.ts')).addUserCommands },
  { names: ['whoami'], load: async () => (await import('./access/whoami-command.ts')).addWhoamiCommand },
  { names: ['acl'], load: async () => (await import('./access/acl-commands.ts')).addAclCommands },
  readCommands,
  { names: ['sync'], load: async () => (await import('./sync/command.ts')).addSyncCommand },
  { names: ['waits'], load: async () => (await import('./futures/wait-commands.ts')).addWaitCommands },
  { names: ['runs'], load: async () => (await import('./nodes/run-commands.ts')).addRunCommands },
  { names: ['reruns'], load: async () => (await import('./nodes/rerun-commands.ts')).addRerunCommands },
  { names: ['turn', 'turns'], load: async () => (await import('./turns/turn-commands.ts')).addTurnCommands },
  { names: ['nodes'], load: async () => (await import('./nodes/node-commands.ts')).addNodeCommands },
  { names: ['group'], load: async () => (await import('./runs/group-commands.ts')).addGroupCommands },
  { names: ['events'], load: async () => (await import('./runs/event-commands.ts')).addEventCommands },
  { names: ['plan'], load: async () => (await import('./runs/plan-commands.ts')).addPlanCommands },
  {
    names: ['schedule'],
    load: async () => (await import('./runs/schedule-commands.ts')).addScheduleCommands,
  },
  {
    names: ['run', 'rerun', 'restart', 'reboot', 'update', 'cancel'],
    load: async () => (await import('./runs/order-commands.ts')).addOrderCommands,
  },
  {
    names: ['command', 'script', 'task', 'output'],
    load: async () => (await import('./runs/program-commands.ts')).addProgramCommands,
  },
  { names: ['file'], load: async () => (await import('./runs/file-commands.ts')).addFileCommands },
  writeCommands,
  { names: ['bolt'], load: async () => (await import('./bolt/bolt-commands.ts')).addBoltCommands },
  { names: ['net'], load: async () => (await import('./nets/net-commands.ts')).addNetCommands },
  {
    names: ['completion', 'complete-words', 'outline'],
    load: async () => {
      const { addCompletionCommands } = await import('./command/completion/command.ts');
      return (program, environment) =>
        addCompletionCommands(program, environment, () => wholeProgram(environment));
    },
  },
];

/** With all commands, for shell completion. */
export const wholeProgram = async (environment: CommandEnvironment): Promise<Command> =>
  withVersion(await programWithModules(commandModules, environment));

export const run = (commandLine: readonly string[], environment: CommandEnvironment): Promise<number> =>
  runWith(commandModules, commandLine, environment);
