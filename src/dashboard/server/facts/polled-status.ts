/** The status of the servers, and what the dashboard learns by polling it: when each problem started, and which servers have led. */
import type { ClusterStatus } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { ifAllowed } from '../../../orchestration/operations/index.ts';
import { problemOfServer } from '../incidents/server-health.ts';
import type { LeaderFact } from './facts.ts';
import type { PollClient } from './polling.ts';

const timeoutMs = 3000;
const leadersKept = 20;
const wholeCluster = 'the cluster';

export class PolledStatus {
  readonly #client: PollClient;
  readonly #nowMs: () => number;
  readonly #signal: AbortSignal;
  status: ClusterStatus | undefined;
  /** True if the viewer lacks permission to read the status. */
  isDenied = false;
  /** Why the last poll failed, if it did. */
  warning: string | undefined;
  /** The recent leaders, newest first. */
  leaders: readonly LeaderFact[] = [];
  /** When each current problem started, keyed by 'server ID', or by `wholeCluster` while there is no leader. */
  readonly troubleSince = new Map<string, number>();

  constructor(client: PollClient, nowMs: () => number, signal: AbortSignal) {
    this.#client = client;
    this.#nowMs = nowMs;
    this.#signal = signal;
  }

  async poll(): Promise<void> {
    try {
      this.status = await ifAllowed(this.#client.status({ timeoutMs }));
      this.isDenied = this.status === undefined;
      this.warning = undefined;
    } catch (error) {
      // Drop the previous status, which could be wrong by now. Keep `troubleSince`, because the problems may persist.
      this.status = undefined;
      this.warning = this.#signal.aborted
        ? undefined
        : `Cannot read the status of the servers: ${errorMessage(error)}`;
      return;
    }
    const members = this.status?.members ?? [];
    this.#recordProblems(members);
    this.#recordNewLeader(members);
  }

  #recordProblems(members: ClusterStatus['members']): void {
    const currentProblems = new Map<string, number>();
    for (const member of members) {
      if (problemOfServer(member) === undefined) continue;
      const lastHeardAtMs = this.#nowMs() - (member.heardMsAgo ?? 0);
      currentProblems.set(`server ${member.id}`, lastHeardAtMs);
    }
    const hasLeader = members.some(({ role }) => role === 'leader');
    if (members.length > 0 && !hasLeader) currentProblems.set(wholeCluster, this.#nowMs());

    // Forget the problems that are over, and add the new ones. A continuing problem keeps its start time.
    for (const subject of this.troubleSince.keys())
      if (!currentProblems.has(subject)) this.troubleSince.delete(subject);
    for (const [subject, sinceMs] of currentProblems)
      if (!this.troubleSince.has(subject)) this.troubleSince.set(subject, sinceMs);
  }

  #recordNewLeader(members: ClusterStatus['members']): void {
    const leader = members.find(({ role }) => role === 'leader');
    if (leader === undefined || leader.term === this.leaders[0]?.term) return;
    const { name, term } = leader;
    this.leaders = [{ name, term, sinceMs: this.#nowMs() }, ...this.leaders].slice(0, leadersKept);
  }
}
