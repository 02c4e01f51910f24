/** A holder's own writes: many at once, over a narrow link. They must be applied once and in order. */
import { FuturestoreError } from '../../../src/client/index.ts';
import type { Program } from '../programs.ts';
import type { World } from '../world.ts';

export const linkBytesPerSecond = 80_000;
const valueBytes = 16_000;
/** A restore raises generations by more. */
const restoreStepMin = 1_000_000;
const expectedCodes = new Set(['CANCELLED', 'OUTCOME_UNKNOWN', 'CONNECTION_CLOSED']);

/** Writes what the link carries in `forMs`. Each value differs, so it takes the next generation of `key`. */
export async function writeInBulk(
  world: World,
  { client }: Program,
  key: string,
  forMs: number,
  signal: AbortSignal,
): Promise<void> {
  const count = Math.ceil((forMs * linkBytesPerSecond) / 1000 / valueBytes);
  const write = async (at: number): Promise<number | undefined> => {
    try {
      const value = `${world.time.nowMs} ${at}`.padEnd(valueBytes);
      const { generation } = await client.resolve(key, value, { supersede: true, signal });
      world.operations.add('lock: bulk write');
      return generation;
    } catch (error) {
      if (error instanceof FuturestoreError && expectedCodes.has(error.code)) return undefined;
      throw error;
    }
  };
  const generations = await Promise.all(Array.from({ length: count }, (_, at) => write(at)));
  for (const [at, generation] of generations.entries()) {
    const before = generations[at - 1];
    if (generation === undefined || before === undefined) continue;
    if (generation !== before + 1 && generation < before + restoreStepMin)
      world.fail('once and in order', `write ${at} of ${key} has generation ${generation}, after ${before}`);
  }
}
