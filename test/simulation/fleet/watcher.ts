/** A user who follows the output of some orders. It must be what the node has printed. */
import { OutputReader } from '../../../src/orchestration/outputs/index.ts';
import type { OutputClient } from '../../../src/orchestration/outputs/index.ts';
import { hold, startProgram, surely, type Program, type ProgramWorld } from '../programs.ts';
import type { Random } from '../random.ts';
import type { Work } from './work.ts';

const check = 'watched output';
const answerWithinMs = 3000;
const partsMax = 8;

export class Watcher {
  readonly #world: ProgramWorld;
  readonly #random: Random;
  readonly #program: Program;

  constructor(world: ProgramWorld) {
    this.#world = world;
    this.#random = world.random('plans/watcher');
    this.#program = startProgram(world, 'watcher', 0, { random: this.#random, sessionGraceMs: 60_000 });
  }

  started(work: Work): void {
    const { client } = this.#program;
    if (this.#random.chance(0.3)) hold(this.#world, check, this.#follow(work, client));
  }

  async #follow(work: Work, client: OutputClient): Promise<void> {
    const { time, operations, fail } = this.#world;
    const { life } = this.#program;
    const [order = ''] = work.orders;
    const cursor = new OutputReader(client, answerWithinMs).open({ order });
    let text = '';
    for (let parts = 0; parts < partsMax; parts += 1) {
      const part = await surely(time, life, () => cursor.next());
      if (part === undefined) continue;
      operations.add('part of output streamed');
      text += Buffer.from(part.bytes).toString();
      if (!work.printed.startsWith(text))
        fail(check, `${order} has printed ${JSON.stringify(work.printed)}, not ${JSON.stringify(text)}`);
      if (part.isLast) break;
    }
    cursor.close();
  }
}
