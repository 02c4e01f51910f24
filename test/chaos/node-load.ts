/** Each node takes turns with `futurestore turn`, again and again, while an operator runs a plan that needs one of these turns, too. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { stringify } from 'yaml';
import { seededRandom } from '../store/raft/support/random.ts';
import type { ChaosNodes } from './nodes.ts';
import { checkWorkLog, readWorkLog, workName } from './work-log.ts';
import type { WorkGroup } from './work-log.ts';

export interface NodeReport {
  readonly turns: Readonly<Tally>;
  readonly plans: Readonly<Tally>;
  /** How often work has started on a node. */
  readonly starts: number;
  readonly violations: readonly string[];
}

interface Tally {
  ok: number;
  failed: number;
}

const turnSizes = { one: 1, two: 2 } as const;
const concurrency = 2;
/** After the healing, each node and the operator must succeed once more within this time. A killed client's session lasts a minute. */
const finishWithinMs = 300_000;

const stopForHalfWayNode =
  /^rolling (\S+) failed after .* would take other nodes out first: .* resume this run$/m;

const groupOf = (name: string): WorkGroup =>
  name === 'one' || name === 'two'
    ? { atMost: turnSizes[name], until: 'healthy' }
    : { atMost: name === 'watched' ? Infinity : concurrency, until: 'end' };

const succeeds = async (child: ChildProcess): Promise<boolean> => (await once(child, 'exit'))[0] === 0;

export class NodeLoad {
  readonly #nodes: ChaosNodes;
  readonly #random: () => number;
  readonly #turns: Tally = { ok: 0, failed: 0 };
  readonly #plans: Tally = { ok: 0, failed: 0 };
  readonly #succeeded: string[] = [];
  /** Those who have not succeeded with a command that was started after the healing. */
  readonly #unfinished: Set<string>;
  readonly #loops: Promise<unknown>;
  #commands = 0;
  #isHealed = false;
  #isStopped = false;

  constructor(nodes: ChaosNodes, seed: number) {
    this.#nodes = nodes;
    this.#random = seededRandom(seed);
    this.#unfinished = new Set([...nodes.names, 'the plan']);
    this.#loops = Promise.all([...nodes.names.map((node) => this.#takeTurns(node)), this.#runPlans()]);
  }

  /** Call it when all faults are healed. */
  async finish(): Promise<NodeReport> {
    this.#isHealed = true;
    const late = sleep(finishWithinMs, true, { ref: false });
    const isLate = await Promise.race([this.#loops.then(() => false), late]);
    this.stop();
    const events = readWorkLog(readFileSync(this.#nodes.path('work.log'), 'utf8'));
    const who = [...this.#unfinished].join(', ') || 'a last command';
    return {
      turns: this.#turns,
      plans: this.#plans,
      starts: events.filter(({ kind }) => kind === 'start').length,
      violations: [
        ...checkWorkLog(events, groupOf, this.#succeeded),
        ...(isLate ? [`${who} did not finish within ${finishWithinMs / 1000} s after the healing`] : []),
      ],
    };
  }

  /** No more commands are started. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Those who are finished continue while others are not: a failed plan may leave them a turn to repair. */
  async #repeat(who: string, tally: Tally, attempt: (id: string) => Promise<boolean>): Promise<void> {
    let isOk = true;
    while (!this.#isStopped && (this.#unfinished.size > 0 || !isOk)) {
      const wasHealed = this.#isHealed;
      isOk = await attempt(`c${(this.#commands += 1)}`);
      tally[isOk ? 'ok' : 'failed'] += 1;
      if (isOk && wasHealed) this.#unfinished.delete(who);
      await sleep(300 + this.#random() * 1500);
    }
  }

  #takeTurns(node: string): Promise<void> {
    const nodes = this.#nodes;
    let failedIn: keyof typeof turnSizes | undefined;
    return this.#repeat(node, this.#turns, async (id) => {
      // A node that has failed keeps its turn until it runs the same line again.
      const group = failedIn ?? (this.#random() < 0.6 ? 'one' : 'two');
      const identity =
        this.#random() < 0.7
          ? { FUTURESTORE_SOCKET: nodes.path(`${node}.sock`) }
          : { FUTURESTORE_PROFILE: nodes.profile(node) };
      const options = ['--at-most', `${turnSizes[group]}`, '--until', `${nodes.path('check')} ${group}`];
      const args = ['turn', group, ...options, '--', nodes.path('work'), group, id];
      const child = nodes.spawn(`${node}-turns`, args, { ...identity, NODE: node });
      nodes.turnCommands.set(node, child);
      const isOk = await succeeds(child);
      if (isOk) this.#succeeded.push(workName({ group, node, id }));
      failedIn = isOk ? undefined : group;
      return isOk;
    });
  }

  #runPlans(): Promise<void> {
    const nodes = this.#nodes;
    const file = nodes.path('rolling.yaml');
    return this.#repeat('the plan', this.#plans, async (id) => {
      const stepOf = (name: string, group: string): object => ({
        name,
        command: `${nodes.path('work')} ${group} ${id}`,
        targets: [...nodes.names],
        check: { command: `${nodes.path('check')} ${group}`, tries: 3 },
        max_failures: 0,
      });
      const watched = ['command', 'run', `${nodes.path('work')} watched ${id}`, '--nodes', 'n*', '--follow'];
      if (!(await succeeds(nodes.spawn('plans', [...watched, '--profile', nodes.admin])))) return false;
      const rolling = `rolling-${id}`;
      const steps = [
        { ...stepOf('rolling', rolling), concurrency },
        { ...stepOf('in_turn', 'one'), turn: 'one' },
      ];
      writeFileSync(file, stringify({ steps }));
      const isOk = await this.#runPlan(file);
      if (isOk)
        for (const node of nodes.names)
          this.#succeeded.push(...['watched', rolling, 'one'].map((group) => workName({ group, node, id })));
      return isOk;
    });
  }

  /** Once a failed run has left a node half-way, each new run stops for it, until the operator resumes one. */
  async #runPlan(file: string): Promise<boolean> {
    const nodes = this.#nodes;
    const plan = (...args: readonly string[]): Promise<boolean> =>
      succeeds(nodes.spawn('plans', ['plan', ...args, '--profile', nodes.admin]));
    const log = nodes.path('plans.log');
    const { size } = statSync(log);
    if (await plan('run', file)) return true;
    const stoppedRun = stopForHalfWayNode.exec(readFileSync(log).subarray(size).toString())?.[1];
    return stoppedRun !== undefined && plan('resume', stoppedRun);
  }
}
