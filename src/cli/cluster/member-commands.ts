/**
 * The commands member list, add, promote, remove and replace, and transfer-leader.
 *
 * A member's `standing` is its current role, such as learner or voter, and `wanted` is the role that it is to have.
 */
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { errorMessage } from '../../lib/values/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import type { Member, MemberList } from '../../protocol/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import { clientCommand, failure, timeoutOf, withClient, writeJson } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { chooseMember, Deadline, idIn, serverLabel, waitForMembers } from './member-changes.ts';
import type { AddedServer, JoinRequest, Provisioning } from './member-join.ts';
import { writeMembers } from '../command/output.ts';
import type { Progress } from '../command/progress.ts';
import { withProgress } from '../command/progress.ts';
import { locateProfile } from '../command/profile-location.ts';
import { canAsk, confirm } from '../runs/confirm.ts';
import { isPuppetSite, serversInHiera } from './puppet-site.ts';
import { joinServer } from './member-join.ts';
import {
  preferPuppetProvisioning,
  provisioningOf,
  withProvisioningClient,
  withProvisioningOptions,
} from './member-provisioning.ts';
import type { ProvisioningOptions } from './member-provisioning.ts';
import { removeAdminEndpoint } from './server-directory.ts';
import { obsoleteDirectoryOf } from './cluster-files.ts';
import { findReplacedMember } from './interrupted-replace.ts';

const listMembers = async (environment: CommandEnvironment, options: ClientOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  await withClient(environment, options, async (client) => {
    const answer = await client.members({ timeoutMs });
    const answeredBy = client.state.server?.serverName;
    if (options.json === true) {
      const leader = answer.leader ?? null;
      await writeJson(environment, { ...answer, leader, answeredBy: answeredBy ?? null });
    } else writeMembers(environment.stdout, answer, answeredBy);
  });
};

interface ChangeOptions extends ClientOptions {
  /** false: `--no-wait`. */
  readonly wait: boolean;
}

const addedServerAsJson = ({ member, name, peersAddress, agentsUrl, directory }: AddedServer) => ({
  member,
  name,
  peersAddress,
  agentsUrl,
  directory: directory ?? null,
});

const addedServerLabel = ({ member, name }: AddedServer): string => serverLabel({ id: member, name });

const writeInstructions = (environment: CommandEnvironment, { instructions }: AddedServer): void => {
  environment.stdout.write(instructions.map((line) => `${line}\n`).join(''));
};

const add = async (
  environment: CommandEnvironment,
  name: string,
  options: ProvisioningOptions,
): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const requestedProvisioning = provisioningOf(environment, options);
  await withProvisioningClient(environment, options, requestedProvisioning, async (client) => {
    const membersBefore = await client.members({ timeoutMs });
    const request: JoinRequest = {
      name,
      provisioning: requestedProvisioning,
      replaced: undefined,
      membersBefore,
      timeoutMs,
    };
    const provisioning = await preferPuppetProvisioning(environment, client, options, request);
    const newServer = await joinServer(environment, client, { ...request, provisioning });
    if (options.json === true) {
      await writeJson(environment, addedServerAsJson(newServer));
      return;
    }
    environment.stdout.write(
      `${addedServerLabel(newServer)} was added as a learner: it replicates all data, but does not vote\n`,
    );
    writeInstructions(environment, newServer);
    environment.stdout.write(
      `once it is running, promote it to a voter:\n  futurestore member promote ${newServer.name}\n`,
    );
  });
};

const isVoter = (current: MemberList, member: number): boolean =>
  current.members.some(({ id, standing }) => id === member && standing === 'voter');

const isGone = (current: MemberList, member: number): boolean =>
  !current.members.some(({ id }) => id === member);

const describeMember = (current: MemberList, member: number): string => {
  const found = current.members.find(({ id }) => id === member);
  if (found === undefined) return `server ${member} is not a member`;
  const { standing, lag, reachable } = found;
  return `${serverLabel(found)} is ${standing}, ${reachable ? `${lag} entries behind` : 'and not reachable'}`;
};

const writeDone = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  data: { readonly member: number; readonly name: string; readonly done: boolean },
  text: string,
): Promise<void> => {
  if (options.json === true) await writeJson(environment, data);
  else environment.stdout.write(`${text}\n`);
};

const isCatchingUp = (current: MemberList, member: number): boolean => {
  const found = current.members.find(({ id }) => id === member);
  if (found?.standing === 'learner') return !found.reachable || found.lag > 0;
  return found?.standing === 'joining';
};

/** With `wait`, retries a refused promotion while the server is still starting or catching up. */
const promoteWhenReady = async (
  client: CommandClient,
  member: number,
  deadline: Deadline,
  { wait }: ChangeOptions,
  progress: Progress,
): Promise<void> => {
  for (;;) {
    try {
      await client.promoteMember(member, deadline.remainingTimeout);
      return;
    } catch (error) {
      const mayRetry = wait && hasErrorCode(error, 'MEMBERSHIP_REFUSED') && !deadline.hasPassed;
      if (!mayRetry) throw error;
      const current = await client.members(deadline.remainingTimeout);
      if (!isCatchingUp(current, member)) throw error;
      progress.show(() => describeMember(current, member));
    }
    await deadline.pauseBeforeNextPoll();
  }
};

const waitForMember = (
  environment: CommandEnvironment,
  client: CommandClient,
  deadline: Deadline,
  member: number,
  isDone: (current: MemberList, member: number) => boolean,
): Promise<void> =>
  waitForMembers(
    environment,
    client,
    deadline,
    (current) => isDone(current, member),
    (current) => describeMember(current, member),
  );

const promote = async (
  environment: CommandEnvironment,
  idOrName: string,
  options: ChangeOptions,
): Promise<void> => {
  const deadline = new Deadline(environment, await timeoutOf(options));
  await withClient(environment, options, async (client) => {
    const target = chooseMember(await client.members(deadline.remainingTimeout), idOrName);
    await withProgress(environment, (progress) =>
      promoteWhenReady(client, target.id, deadline, options, progress),
    );
    if (options.wait) {
      await waitForMember(environment, client, deadline, target.id, isVoter);
    }
    const text = options.wait
      ? `${serverLabel(target)} is now a voter`
      : `${serverLabel(target)} will become a voter`;
    await writeDone(environment, options, { member: target.id, name: target.name, done: options.wait }, text);
  });
};

/** Ignores a refusal if the member is gone: after a lost response, the client's retry is refused although the removal succeeded. */
const removeIdempotently = async (
  client: CommandClient,
  member: number,
  deadline: Deadline,
): Promise<void> => {
  try {
    await client.removeMember(member, deadline.remainingTimeout);
  } catch (error) {
    if (!hasErrorCode(error, 'MEMBERSHIP_REFUSED')) throw error;
    if (!isGone(await client.members(deadline.remainingTimeout), member)) throw error;
  }
};

const remove = async (
  environment: CommandEnvironment,
  idOrName: string,
  options: ChangeOptions,
): Promise<void> => {
  const deadline = new Deadline(environment, await timeoutOf(options));
  await withClient(environment, options, async (client) => {
    const membersBefore = await client.members(deadline.remainingTimeout);
    const target = chooseMember(membersBefore, idOrName);
    const profile = locateProfile(options.profile, environment);
    const isManagedByPuppet = await isPuppetSite(client, {
      members: membersBefore.members,
      profile,
      ...deadline.remainingTimeout,
    });
    await removeIdempotently(client, target.id, deadline);
    const lines: string[] = [];
    if (options.wait) {
      await waitForMember(environment, client, deadline, target.id, isGone);
      lines.push(
        `${serverLabel(target)} is no longer a member, and its process exits automatically`,
        `never start it again${obsoleteDirectoryHint(dirname(profile), target.id)}`,
      );
      const profileProblem = await tryRemoveEndpoint(profile, target, membersBefore);
      if (profileProblem !== undefined) lines.push(profileProblem);
    } else {
      lines.push(`${serverLabel(target)} will be removed`);
    }
    if (isManagedByPuppet) {
      const others = membersBefore.members.filter(
        ({ id, wanted }) => id !== target.id && wanted !== 'removed',
      );
      lines.push('Puppet manages this cluster. Set this in Hiera:', serversInHiera(others));
    }
    const text = lines.join('\n');
    await writeDone(environment, options, { member: target.id, name: target.name, done: options.wait }, text);
  });
};

/** Removes a former member's endpoint from the administrator's profile. If that fails, returns a message for the user. */
const tryRemoveEndpoint = async (
  profile: string,
  { id, agentsUrl }: Member,
  list: MemberList,
): Promise<string | undefined> => {
  // A server that replaces this one may have the same address. Then the endpoint stays.
  if (list.members.some((other) => other.id !== id && other.agentsUrl === agentsUrl)) return undefined;
  try {
    await removeAdminEndpoint(profile, agentsUrl);
    return undefined;
  } catch (error) {
    const why = errorMessage(error);
    return `remove ${agentsUrl} from the endpoints in ${profile}, which could not be updated: ${why}`;
  }
};

/** A suffix for "never start it again" that names the former member's directory. Empty if there is no directory to remove. */
const obsoleteDirectoryHint = (directory: string, member: number): string => {
  const path = obsoleteDirectoryOf(directory, member);
  return path === undefined ? '' : `: ${path} is no longer used, remove it`;
};

const writeReplaced = (
  environment: CommandEnvironment,
  target: Member,
  newServer: AddedServer,
  provisioning: Provisioning,
): void => {
  const directoryHint =
    provisioning.kind === 'directory' ? obsoleteDirectoryHint(provisioning.directory, target.id) : '';
  const { stdout } = environment;
  stdout.write(`${addedServerLabel(newServer)} replaces ${serverLabel(target)}\n`);
  writeInstructions(environment, newServer);
  stdout.write(`never start ${serverLabel(target)} again${directoryHint}\n`);
};

const notStartedMessage = (target: Member): string =>
  `${serverLabel(target)} was added, perhaps by an earlier replace, and has not started yet: start it; ` +
  `if it is lost too, replace it by its id with futurestore member replace id:${target.id}`;

const replace = async (
  environment: CommandEnvironment,
  idOrName: string,
  newName: string | undefined,
  options: ProvisioningOptions & ChangeOptions,
): Promise<void> => {
  const deadline = new Deadline(environment, await timeoutOf(options));
  const requestedProvisioning = provisioningOf(environment, options);
  await withProvisioningClient(environment, options, requestedProvisioning, async (client) => {
    const membersBefore = await client.members(deadline.remainingTimeout);
    // An interrupted run of this command may have replaced the member already. Then that replacement is continued.
    const alreadyReplaced =
      requestedProvisioning.kind === 'directory'
        ? await findReplacedMember(requestedProvisioning.directory, membersBefore, idOrName, newName)
        : undefined;
    const target = alreadyReplaced ?? chooseMember(membersBefore, idOrName);
    // After a successful `member replace NAME`, the name belongs to the new server. Repeating the command must not replace that one too.
    const hasNeverStarted = !target.joined;
    const isChosenByName = idIn(idOrName) !== target.id;
    if (hasNeverStarted && isChosenByName)
      throw await failure('MEMBERSHIP_REFUSED', notStartedMessage(target));
    if (isChosenByName && target.reachable && alreadyReplaced === undefined && canAsk(environment)) {
      const warning = `${target.name} is running, and may already be the replacement. This command removes it permanently.`;
      await confirm(environment, [warning], false, 'Nothing was changed.');
      deadline.restart();
    }
    const request: JoinRequest = {
      name: newName ?? target.name,
      provisioning: requestedProvisioning,
      replaced: target,
      membersBefore,
      ...deadline.remainingTimeout,
    };
    const provisioning = await preferPuppetProvisioning(environment, client, options, request);
    const newServer = await joinServer(environment, client, { ...request, provisioning });
    if (options.json !== true) writeReplaced(environment, target, newServer, provisioning);
    if (options.wait) {
      await waitForMembers(
        environment,
        client,
        deadline,
        (current) => isVoter(current, newServer.member) && isGone(current, target.id),
        (current) => `${describeMember(current, newServer.member)}, ${describeMember(current, target.id)}`,
      );
    }
    if (options.json === true) {
      await writeJson(environment, {
        ...addedServerAsJson(newServer),
        replaces: target.id,
        done: options.wait,
      });
    } else if (options.wait) {
      environment.stdout.write(
        `${addedServerLabel(newServer)} is now a voter, and ${serverLabel(target)} is no longer a member\n`,
      );
    }
  });
};

const transferLeader = async (
  environment: CommandEnvironment,
  idOrName: string | undefined,
  options: ClientOptions,
): Promise<void> => {
  const deadline = new Deadline(environment, await timeoutOf(options));
  await withClient(environment, options, async (client) => {
    const membersBefore = await client.members(deadline.remainingTimeout);
    const target = idOrName === undefined ? undefined : chooseMember(membersBefore, idOrName);
    const isAlreadyLeader = target !== undefined && membersBefore.leader === target.id;
    const leader = isAlreadyLeader
      ? target.id
      : await client.transferLeader({
          ...deadline.remainingTimeout,
          ...(target === undefined ? {} : { to: target.id }),
        });
    const name = membersBefore.members.find(({ id }) => id === leader)?.name ?? '';
    if (options.json === true) await writeJson(environment, { leader, name });
    else
      environment.stdout.write(
        `${serverLabel({ id: leader, name })} is ${isAlreadyLeader ? 'already' : 'now'} the leader\n`,
      );
  });
};

const whoHelp = 'the server: its name, or its id, as 4 or id:4';

const withWait = (command: Command): Command =>
  command.option('--no-wait', 'do not wait for the change to complete');

export const addMemberCommands = (program: Command, environment: CommandEnvironment): void => {
  const member = program.command('member').description("list, add, remove and replace the cluster's servers");
  clientCommand(member, 'list')
    .description('list the servers and their membership status')
    .action((options: ClientOptions) => listMembers(environment, options));
  withProvisioningOptions(clientCommand(member, 'add'))
    .description('add a server as a learner, and create its directory')
    .argument('<name>', 'the name of the new server, which is the CN of its peer certificate')
    .action((name: string, options: ProvisioningOptions) => add(environment, name, options));
  withWait(clientCommand(member, 'promote'))
    .description('promote a learner to a voter once it has caught up')
    .argument('<who>', whoHelp)
    .action((idOrName: string, options: ChangeOptions) => promote(environment, idOrName, options));
  withWait(clientCommand(member, 'remove'))
    .description('remove a server from the cluster')
    .argument('<who>', whoHelp)
    .action((idOrName: string, options: ChangeOptions) => remove(environment, idOrName, options));
  withWait(withProvisioningOptions(clientCommand(member, 'replace')))
    .description('replace a lost server with a new, empty one')
    .argument('<who>', 'the lost server: its name, or its id, as 4 or id:4')
    .argument('[name]', 'the name of the new server (default: the same)')
    .action((idOrName: string, name: string | undefined, options: ProvisioningOptions & ChangeOptions) =>
      replace(environment, idOrName, name, options),
    );
  clientCommand(program, 'transfer-leader')
    .description('make another server the leader')
    .argument('[who]', `${whoHelp} (default: the most up-to-date one)`)
    .action((idOrName: string | undefined, options: ClientOptions) =>
      transferLeader(environment, idOrName, options),
    );
};
