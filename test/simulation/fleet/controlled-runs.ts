/**
 * Runs whose approval needs two people. The requester and an outsider answer too, and everyone also answers too early, twice, or to another
 * question. Each run must finish, because both approvers answer in the end.
 */
import { confirmationWrite, type PlanRun } from '../../../src/orchestration/plans/model/index.ts';
import {
  answerWrite,
  readQuestion,
  startRunWrite,
  type GivenAnswer,
} from '../../../src/orchestration/plans/records/index.ts';
import {
  approvalKey,
  planResultKey,
  planRunKey,
  answerKey,
  questionKey,
} from '../../../src/protocol/keys/index.ts';
import type { Future, Operation } from '../../../src/protocol/index.ts';
import { agentRealm, nameOf } from '../agent-policies.ts';
import { hold, pause, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import { compiled, planName } from './plan-texts.ts';
import { safeCommand } from './work.ts';

const controlledName = 'controlled';
const step = 'gate';
const meanAnswerMs = 200;
const meanPauseMs = 1000;

interface Person extends Program {
  readonly principal: string;
  readonly random: Random;
}

export class ControlledRuns {
  readonly #world: ProgramWorld;
  readonly #requester: Person;
  readonly #approvers: readonly Person[];
  readonly #outsider: Person;
  #open: string | undefined;
  #quiet = false;

  constructor(world: ProgramWorld, node: string) {
    this.#world = world;
    this.#requester = this.#person('requester', 0);
    this.#approvers = [this.#person('first approver', 7), this.#person('second approver', 8)];
    this.#outsider = this.#person('outsider', 9);
    hold(world, 'approvals', this.#operate(node));
  }

  rest(): void {
    this.#quiet = true;
  }

  get unrest(): string | undefined {
    return this.#open === undefined ? undefined : `the run ${this.#open} with a rule has not finished`;
  }

  #person(name: string, number: number): Person {
    const random = this.#world.random(`approvals/${name}`);
    const program = startProgram(this.#world, name, number, { random, sessionGraceMs: 60_000 });
    return { ...program, random, principal: `${agentRealm}:${nameOf(program.agent)}` };
  }

  #runOn(name: string): PlanRun {
    const users = [this.#requester, ...this.#approvers].map(({ principal }) => principal);
    const steps = [
      { name: step, approve: { question: 'Deploy?', users, count: 2 } },
      { name: 'work', command: safeCommand, targets: name, timeout: '20s', begin_within: '20s' },
    ];
    const nodeRecord = {
      version: '1',
      takes: ['command'],
      knows: ['command'],
      variables: {},
      start: '1',
    } as const;
    const plan = compiled({ [planName]: { steps } }, [{ name, nodeRecord }]);
    return { plan: { ...plan, name: controlledName }, noop: false, skip: [] };
  }

  async #operate(node: string): Promise<void> {
    const { time, operations } = this.#world;
    const { life, random } = this.#requester;
    const run = this.#runOn(node);
    for (let count = 1; !this.#quiet; count += 1) {
      const id = `c${count}`;
      this.#open = id;
      const people = [this.#requester, this.#outsider, ...this.#approvers];
      const early = people.filter(() => random.chance(0.3));
      await Promise.all(early.map((person) => this.#answer(person, id, { question: 1 })));
      if (random.chance(0.3))
        await this.#write(
          this.#requester,
          confirmationWrite(approvalKey(controlledName, id, step), undefined),
        );
      await this.#write(
        this.#requester,
        startRunWrite({ ...run, noop: random.chance(0.1) }, { id, atMs: 0 }),
      );
      await Promise.all(people.map((person) => this.#consider(person, id)));
      await this.#awaited(this.#requester, id, planResultKey(controlledName, id));
      operations.add('run with an approval rule');
      this.#open = undefined;
      await pause(time, life, random.exponential(meanPauseMs));
    }
  }

  /** undefined if the run has ended first, or if the cluster was restored from a snapshot that is older than the run. */
  #awaited({ life, client }: Person, id: string, key: string): Promise<Future | undefined> {
    return surely(this.#world.time, life, async () => {
      if ((await client.get(planRunKey(controlledName, id))) === undefined) return undefined;
      const result = await client.get(planResultKey(controlledName, id));
      return result !== undefined && result.state !== 'pending'
        ? undefined
        : client.await(key, { timeoutMs: 3000 });
    });
  }

  async #consider(person: Person, id: string): Promise<void> {
    const { time } = this.#world;
    const { life, client, random } = person;
    const asked = await this.#awaited(person, id, questionKey(controlledName, id, step));
    const run = await surely(time, life, () => client.get(planRunKey(controlledName, id)));
    const question = asked && run && readQuestion(asked, run)?.id;
    if (question === undefined) return;
    const answer = { question, ...(random.chance(0.15) && { refusal: 'not today' }) };
    const answers = [
      ...(random.chance(0.3) ? [{ question: question + 1 }] : []),
      answer,
      ...(random.chance(0.4) ? [answer] : []),
    ];
    for (const one of answers) {
      await pause(time, life, random.exponential(meanAnswerMs));
      await this.#answer(person, id, one);
    }
  }

  async #answer(person: Person, run: string, answer: GivenAnswer): Promise<void> {
    const { life, client, principal: by } = person;
    const before = await surely(this.#world.time, life, () =>
      client.get(answerKey(controlledName, run, step, by)),
    );
    await this.#write(person, answerWrite({ plan: controlledName, run, step, by }, answer, before));
  }

  async #write({ life, client }: Person, operation: Operation): Promise<void> {
    await surely(this.#world.time, life, () => client.batch([operation]));
  }
}
