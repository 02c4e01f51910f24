/** How long other writes take while one plan gives orders to 30,000 nodes. */
import type { Client } from '../../src/client/index.ts';
import { orderKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import { stepFor } from './steps.ts';

const targets = Array.from({ length: 30_000 }, (_, index) => `node${index}`);
/** No other run may have the same id. */
const run = 'large-1';
/** Until the servers' code is compiled, and then as long again. */
const quietMs = 8000;

export interface OtherWrites {
  readonly quietMs: readonly number[];
  readonly meanwhileMs: readonly number[];
  /** Until all orders were given. */
  readonly seconds: number;
}

/** One write after the other, until `isOver` says so. Returns how long each one took. */
const writeUntil = async (client: Client, isOver: () => boolean): Promise<number[]> => {
  const took: number[] = [];
  while (!isOver()) {
    const began = performance.now();
    await client.resolve(`bench/other/${took.length % 1000}`, 'value', { supersede: true });
    took.push(performance.now() - began);
  }
  return took;
};

const after = (ms: number): (() => boolean) => {
  const end = performance.now() + ms;
  return () => performance.now() > end;
};

export const measureOtherWrites = async (client: Client): Promise<OtherWrites> => {
  await writeUntil(client, after(quietMs));
  const quiet = await writeUntil(client, after(quietMs));
  const began = performance.now();
  const plan = { name: 'large', steps: [stepFor(targets, 'only', [])], timeoutMs: 600_000 };
  await client.resolve(planRunKey('large', run), writePlanRun({ plan, noop: false, skip: [] }));
  let areGiven = false;
  // Orders are given in the order of the targets.
  const given = client.await(orderKey(targets.at(-1) ?? '', run, 'only.1')).then(() => {
    areGiven = true;
  });
  const meanwhileMs = await writeUntil(client, () => areGiven);
  await given;
  return { quietMs: quiet, meanwhileMs, seconds: (performance.now() - began) / 1000 };
};
