/** Simulated programs beside the agents: each has a client of its own, and continues whatever happens to the cluster. */
import { Client, FuturestoreError } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import type { AgentNetwork } from './agent-network.ts';
import { accessOperatorOf } from './agent-policies.ts';
import { clientEnvironment } from './client-environment.ts';
import { Life, type VirtualTime } from './clock.ts';
import type { Plan } from './plan.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface ProgramWorld {
  readonly plan: Plan;
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly operations: Counts;
  readonly network: AgentNetwork;
  readonly endpoints: readonly string[];
  readonly random: (name: string) => Random;
  readonly fail: (check: string, problem: string) => void;
}

export interface Program {
  readonly life: Life;
  readonly client: Client;
  /** Its number on the network. */
  readonly agent: number;
}

/** `number` says which of the programs it is, from 0 on. */
export const agentOfProgram = ({ agents }: Plan, number: number): number =>
  accessOperatorOf(agents.length) + 1 + number;

/** Fails the run if the work of a program ends with an error. */
export const hold = ({ fail }: Pick<ProgramWorld, 'fail'>, check: string, work: Promise<unknown>): void => {
  work.catch((error: unknown) =>
    fail(check, `a program has failed: ${error instanceof Error ? error.stack : String(error)}`),
  );
};

export const startProgram = (
  { plan, network, endpoints }: ProgramWorld,
  name: string,
  number: number,
  { random, sessionGraceMs }: { readonly random: Random; readonly sessionGraceMs: number },
): Program => {
  const life = new Life(name);
  const agent = agentOfProgram(plan, number);
  const client = new Client(
    { endpoints, name, sessionGraceMs, connectTimeoutMs: 3000 },
    clientEnvironment(network, agent, life, random, protobufCodec),
  );
  return { life, client, agent };
};

const retryMs = 100;

export const pause = (time: VirtualTime, life: Life, forMs: number): Promise<void> =>
  new Promise((resolve) => {
    time.after(Math.ceil(forMs), life, 'timer', resolve);
  });

/** Repeats a request until it has happened. Returns undefined if somebody else has settled, changed or deleted the future before. */
export const surely = async <Answer>(
  time: VirtualTime,
  life: Life,
  ask: () => Promise<Answer>,
): Promise<Answer | undefined> => {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      if (['ALREADY_SETTLED', 'PRECONDITION_FAILED', 'NOT_FOUND'].includes(error.code)) return undefined;
      await pause(time, life, retryMs);
    }
  }
};
