/**
 * Follows the committed configurations. Every quorum of one must overlap every quorum of the next (dissertation §4.3), and a removed
 * member must not come back under the same id.
 */
import {
  decodeConfiguration,
  membersOf,
  type Configuration,
  type InvariantView,
} from '../../../src/store/raft/index.ts';
import { violated } from './violation.ts';

const isQuorum = (configuration: Configuration, has: (id: number) => boolean): boolean =>
  [configuration.voters, configuration.votersOutgoing].every(
    (half) => half.length === 0 || 2 * half.filter(has).length > half.length,
  );

/**
 * Whether two configurations have quorums without a common member. A quorum stays one if members are added to it, so it is
 * enough to try each set of members together with its complement.
 */
const canDisagree = (one: Configuration, other: Configuration): boolean => {
  const all = [...new Set([...membersOf(one), ...membersOf(other)])];
  for (let set = 0; set < 2 ** all.length; set += 1) {
    const isIn = (id: number): boolean => (set & (1 << all.findIndex((each) => each === id))) !== 0;
    if (isQuorum(one, isIn) && isQuorum(other, (id) => !isIn(id))) return true;
  }
  return false;
};

const describe = ({ voters, votersOutgoing, learners, learnersNext }: Configuration): string =>
  `[${voters.join()}][${votersOutgoing.join()}] and learners [${learners.join()}][${learnersNext.join()}]`;

export class ConfigurationChecks {
  last: Configuration | undefined;
  /** The configuration in the files of the first servers. */
  #founding: Configuration | undefined;
  #isFounded = false;
  /** The committed configurations, in the order of the log. */
  readonly #committed: { readonly index: number; readonly configuration: Configuration }[] = [];
  /** All configurations that were written to a log, by the place of their entry. */
  readonly #written = new Map<number, Configuration>();
  /** Each removed member, with the index of the first configuration without it. */
  readonly #left = new Map<number, number>();
  /** All empty entries that were written, even if replaced since. Each seals the configurations up to `upTo`. */
  readonly #empty: { readonly index: number; readonly upTo: number }[] = [];

  /** A server has started for the first time, with the configuration in its file. */
  bootstrapped(configuration: Configuration): void {
    if (configuration.voters.length === 0) return;
    this.#founding ??= configuration;
    this.last ??= configuration;
  }

  /** A server writes the first entry of its log, and with it the founders. A server that has joined later has none. */
  beganLog(member: number, founders: Configuration): void {
    if (founders.voters.length === 0) return;
    if (!this.#isFounded) [this.#founding, this.last, this.#isFounded] = [founders, founders, true];
    const first = describe(this.#founding ?? founders);
    if (describe(founders) !== first)
      violated(
        'one cluster',
        `member ${member} is a founder of ${describe(founders)}, but ${first} was founded`,
      );
  }

  written(place: number, payload: Uint8Array): void {
    this.#written.set(place, decodeConfiguration(payload));
  }

  /** Called for each committed entry, in the order of the log. Only configuration entries matter. */
  committed(index: number, place: number): void {
    const next = this.#written.get(place);
    if (next === undefined) return;
    this.#committed.push({ index, configuration: next });
    const { last } = this;
    this.last = next;
    if (last === undefined) return;
    if (canDisagree(last, next)) {
      violated('quorums intersect', `${describe(next)} follows ${describe(last)}: each could decide alone`);
    }
    const members = membersOf(next);
    for (const id of members) {
      if (this.#left.has(id)) violated('ids of members', `member ${id} was removed, and is a member again`);
    }
    for (const id of membersOf(last)) if (!members.includes(id)) this.#left.set(id, index);
  }

  /** `upTo` is the highest index that its leader can have applied. */
  writtenEmpty(index: number, upTo: number): void {
    this.#empty.push({ index, upTo });
  }

  hasLeft(member: number): boolean {
    return this.#left.has(member);
  }

  /**
   * Whether a removed member is no longer needed: a quorum must have on disk that the configuration without it is committed.
   * That is so once an empty entry is committed that a leader appended after applying that configuration. This does not notice
   * if another entry has replaced the empty one. A server that never became a member is not needed either.
   */
  mayBeForgotten(member: number, committed: number): boolean {
    const leftAt = this.#left.get(member);
    if (leftAt === undefined) return true;
    return this.#empty.some(({ index, upTo }) => upTo >= leftAt && index > leftAt && index <= committed);
  }

  /** A server must use the last configuration that it has applied, also after a restart or a snapshot. */
  counts({ id, applied, lastIndex, configuration }: InvariantView): void {
    // Without a log, a server's voters are only a proposal.
    if (lastIndex === 0) return;
    const due = this.#committed.findLast(({ index }) => index <= applied)?.configuration;
    // A server that waits to be added has no members in its configuration.
    if (due === undefined && configuration.voters.length === 0) return;
    const expected = due ?? this.#founding;
    if (expected === undefined || expected === configuration) return;
    if (describe(expected) === describe(configuration)) return;
    violated(
      'present configuration',
      `member ${id} has applied ${applied} and uses ${describe(configuration)} instead of ${describe(expected)}`,
    );
  }
}
