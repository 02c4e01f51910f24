/** Shared by the member commands: finds a member by id or name, and waits for a membership change. */
import { hasErrorCode } from '../../protocol/index.ts';
import type { Member, MemberList } from '../../protocol/index.ts';
import { failure } from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { withProgress } from '../command/progress.ts';
import type { Progress } from '../command/progress.ts';

const pollIntervalMs = 200;

export const serverLabel = ({ id, name }: Pick<Member, 'id' | 'name'>): string =>
  name === '' ? `server ${id}` : `server ${id} (${escapeForTerminal(name)})`;

/** The id that `who` is, as `4` or `id:4`. Only the second cannot be mistaken for a part of a name. */
export const idIn = (who: string): number | undefined => {
  const digits = /^(?:id:)?([0-9]{1,10})$/.exec(who)?.[1];
  return digits === undefined ? undefined : Number(digits);
};

/** `who` is an id or a name. Throws UsageError if no member has it, or several do. */
const memberByIdOrName = ({ members }: MemberList, who: string): Member => {
  const byId = members.find(({ id }) => id === idIn(who));
  if (byId !== undefined) return byId;
  const matches = members.filter(({ name }) => name === who);
  const [match] = matches;
  if (match === undefined) {
    const allMembers = members.map(({ id, name }) => `${id} (${escapeForTerminal(name)})`).join(', ');
    throw new UsageError(`no server is named ${escapeForTerminal(who)}: the members are ${allMembers}`);
  }
  if (matches.length > 1) {
    const ids = matches.map(({ id }) => `id:${id}`).join(' or ');
    throw new UsageError(
      `${matches.length} servers are named ${escapeForTerminal(who)}: specify one by its id, ${ids}`,
    );
  }
  return match;
};

/** 3 for `server-3` and for `fs03.dc1.example.com`. */
const numberInName = (name: string): number => Number(/^[^.]*?(\d+)[^\d.]*(?:\.|$)/.exec(name)?.[1]);

/** The member that a command acts on. After a replacement, one server's id can be the number in another's name. Such a number is refused. */
export const chooseMember = (list: MemberList, who: string): Member => {
  const member = memberByIdOrName(list, who);
  const fits = (name: string): boolean => numberInName(name) === Number(who);
  const namesake = list.members.find(
    ({ id, name }) => id !== member.id && (name === who || (fits(name) && !fits(member.name))),
  );
  if (namesake === undefined) return member;
  const [name, other] = [escapeForTerminal(member.name), escapeForTerminal(namesake.name)];
  throw new UsageError(
    `${who} is the id of ${name}, and the number in the name of ${other}, so nothing was changed: specify a name, or id:${member.id} for ${name}`,
  );
};

/** The time limit of one command, over all its requests. */
export class Deadline {
  readonly #environment: CommandEnvironment;
  #atMs: number;
  readonly timeoutMs: number;

  constructor(environment: CommandEnvironment, timeoutMs: number) {
    this.#environment = environment;
    this.timeoutMs = timeoutMs;
    this.#atMs = environment.now() + timeoutMs;
  }

  /** The time that a person takes to answer does not count. */
  restart(): void {
    this.#atMs = this.#environment.now() + this.timeoutMs;
  }

  get hasPassed(): boolean {
    return this.#environment.now() >= this.#atMs;
  }

  /** The time limit for the next request. At least 1 ms, so that a late request fails with TIMED_OUT. */
  get remainingTimeout(): { readonly timeoutMs: number } {
    return { timeoutMs: Math.max(1, this.#atMs - this.#environment.now()) };
  }

  async pauseBeforeNextPoll(): Promise<void> {
    await this.#environment.pause(Math.min(pollIntervalMs, this.remainingTimeout.timeoutMs));
  }
}

/** Polls the member list until `isDone`. Throws TIMED_OUT, with `describe`'s text for the last list. */
export const waitForMembers = (
  environment: CommandEnvironment,
  client: CommandClient,
  deadline: Deadline,
  isDone: (list: MemberList) => boolean,
  describe: (list: MemberList) => string,
): Promise<void> =>
  withProgress(environment, (progress) => pollMembers(client, deadline, isDone, describe, progress));

const pollMembers = async (
  client: CommandClient,
  deadline: Deadline,
  isDone: (list: MemberList) => boolean,
  describe: (list: MemberList) => string,
  progress: Progress,
): Promise<void> => {
  let list = await client.members(deadline.remainingTimeout);
  while (!isDone(list)) {
    const listToShow = list;
    progress.show(() => describe(listToShow));
    if (deadline.hasPassed)
      throw await failure(
        'TIMED_OUT',
        `the change is in the log, but did not complete within ${deadline.timeoutMs} ms: ${describe(list)}; ` +
          'it completes as soon as a majority agrees: see futurestore member list',
      );
    await deadline.pauseBeforeNextPoll();
    try {
      list = await client.members(deadline.remainingTimeout);
    } catch (error) {
      // A poll that times out keeps the previous list, so that the error above can describe it.
      if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
    }
  }
};
