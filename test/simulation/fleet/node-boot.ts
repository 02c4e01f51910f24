/** One boot of a simulated node, as systemd shows it. The relay starts at once, and the boot has finished when no job is left. */
import type { ListeningHost } from '../../../src/relay/index.ts';

export const hangingJob = 'hanging.service';

export class NodeBoot {
  readonly #jobs = new Set<string>();
  readonly #onFinished: () => void;

  constructor(onFinished: () => void) {
    this.#onFinished = onFinished;
  }

  get hasFinished(): boolean {
    return this.#jobs.size === 0;
  }

  get systemd(): ListeningHost['boot'] {
    return {
      unfinishedState: () => Promise.resolve(this.hasFinished ? undefined : 'starting'),
      jobs: () => Promise.resolve([...this.#jobs].map((unit) => ({ unit, isRunning: true }))),
      failedUnits: () => Promise.resolve([]),
    };
  }

  startJob(unit: string): void {
    this.#jobs.add(unit);
  }

  endJob(unit: string): void {
    if (this.#jobs.delete(unit) && this.hasFinished) this.#onFinished();
  }
}
