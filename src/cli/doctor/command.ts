/** The command doctor: its options, output and exit code. */
import { resolve } from 'node:path';
import { Option, type Command } from 'commander';
import { timerMsMax } from '../../protocol/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import { clientCommand, timeoutOf, writeJson, type ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, EndedWith, exitCodes } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { locateProfile } from '../command/profile-location.ts';
import {
  administratorsProfile,
  relayProfilePath,
  namedProfile,
  firstDefaultProfile,
} from '../command/profile-places.ts';
import { dial, type ConnectionAttempt } from './connections.ts';
import { examineMachine, examineNode, examineReadiness, type Examination } from './examine.ts';
import { findingsOf, type Finding } from './findings.ts';
import { defaultConfig, defaultSocket, findMachine, type MachineOptions } from './machine.ts';
import { systemdUnits } from './units.ts';

interface DoctorOptions extends ClientOptions, MachineOptions {
  readonly node?: string;
  readonly ready?: true;
}

const help = `
Run it as root. It checks certificates, ports, the relay's socket, the clock, policies, the cluster, versions, stored
plans, an order that does nothing, the PuppetDB service, Puppet's settings and SELinux denials. It changes nothing.

A node may not give orders or see the servers' status, so it skips those checks. Make them with --node on an
administrator's machine.

Exit codes:
  0  nothing failed, but there may be warnings
  3  a check failed
  4  nothing failed, but a check could not be made`;

const worstFirst = ['failed', 'unknown', 'warning', 'ok', 'skipped'] as const;

const printSummaryAndExit = async (
  environment: CommandEnvironment,
  findings: readonly Finding[],
  { json, ready }: DoctorOptions,
): Promise<void> => {
  const counts = worstFirst
    .map((status) => ({ status, count: findings.filter((finding) => finding.status === status).length }))
    .filter(({ count }) => count > 0);
  const worst = counts[0]?.status;
  if (json === true) await writeJson(environment, { status: worst, findings });
  // A failed check of an order is reported by its last line, which must be the reason.
  else if (ready !== true)
    environment.stdout.write(`\n${counts.map(({ status, count }) => `${status}: ${count}`).join(', ')}\n`);
  if (worst === 'failed') throw new EndedWith(exitCodes.troubleFound);
  if (worst === 'unknown') throw new EndedWith(exitCodes.undecided);
};

/** With --node or a named profile, a missing profile is an error. Otherwise the checks use a default profile if one exists. */
const findUserProfile = (
  environment: CommandEnvironment,
  { node, profile }: DoctorOptions,
): string | undefined => {
  const isRequired = node !== undefined || namedProfile(profile, environment) !== undefined;
  if (isRequired) return locateProfile(profile, environment);
  return firstDefaultProfile(administratorsProfile(environment), environment);
};

const doctor = async (environment: CommandEnvironment, options: DoctorOptions): Promise<void> => {
  const { node, ready = false, json = false } = options;
  if (node !== undefined && !isSegment(node)) throw badOption('--node', node, 'not the name of one node');
  const timeoutMs = Math.min(await timeoutOf(options), timerMsMax);
  // The command examines either this machine or, with --node, another node through the cluster.
  const machine = node === undefined ? findMachine(options, environment) : undefined;
  const profile = ready ? undefined : findUserProfile(environment, options);
  const tokenFile = options.tokenFile && resolve(environment.workingDirectory, options.tokenFile);
  // The checks connect as this machine's relay, and also as the user if that is another identity, which may have more permissions.
  const isUserSameAsRelay = profile === machine?.relay?.profile && tokenFile === undefined;

  const findings: (Finding & { readonly check: string })[] = [];
  const attemptsToClose: ConnectionAttempt[] = [];
  const dialAndTrack = async (file: string, token?: string): Promise<ConnectionAttempt> => {
    const attempt = await dial(file, timeoutMs, token);
    attemptsToClose.push(attempt);
    return attempt;
  };
  const examination: Examination = {
    run: async (name, check) => {
      for (const { status, message } of await findingsOf(check)) {
        findings.push({ check: name, status, message });
        if (!json)
          environment.stdout.write(`${status.padEnd(9)}${name.padEnd(13)}${escapeForTerminal(message)}\n`);
      }
    },
    dialAsRelay: dialAndTrack,
    dialAsUser: () =>
      profile === undefined || isUserSameAsRelay ? undefined : dialAndTrack(profile, tokenFile),
    showUnit: systemdUnits(timeoutMs),
    now: () => environment.now(),
    timeoutMs,
  };
  try {
    if (machine !== undefined) await (ready ? examineReadiness : examineMachine)(examination, machine);
    if (node !== undefined) await examineNode(examination, node);
  } finally {
    for (const { connection } of attemptsToClose) await connection?.client.close();
  }
  await printSummaryAndExit(environment, findings, options);
};

export const addDoctorCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'doctor', /* the kind of --timeout */ 'check')
    .description("check this machine's relay and server end to end, and print what to fix")
    .option('--relay-profile <file>', `the relay's profile (default: ${relayProfilePath})`)
    .option('--socket <path>', `the relay's socket (default: ${defaultSocket})`)
    .option('--config <file>', `the server's settings (default: ${defaultConfig})`)
    .addOption(
      new Option(
        '--node <name>',
        "check only the cluster, and this node's certificate, version and orders",
      ).conflicts(['relayProfile', 'socket', 'config']),
    )
    .addOption(
      new Option('--ready', "check only that this machine's server is ready, as /readyz reports").conflicts([
        'node',
        'relayProfile',
        'socket',
      ]),
    )
    .addHelpText('after', help)
    .action((options: DoctorOptions) => doctor(environment, options));
};
