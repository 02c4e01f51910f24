/**
 * Prints a line for each tenth of the test files, why tests are skipped, and the costliest files. Vitest's `minimal` reporter adds
 * failures and the summary.
 */
import type { Reporter, TestModule, TestSpecification } from 'vitest/node';

const costlySeconds = 3;
const costliestFilesMax = 20;

export class ProgressReporter implements Reporter {
  #files = 0;
  #finished = 0;
  #startedAtMs = 0;

  onTestRunStart(files: readonly TestSpecification[]): void {
    [this.#files, this.#finished, this.#startedAtMs] = [files.length, 0, performance.now()];
  }

  onUserConsoleLog({ content }: { readonly content: string }): void {
    if (content.startsWith('SKIPPED: ')) console.log(content.trimEnd());
  }

  onTestModuleEnd(): void {
    this.#finished += 1;
    if (this.#finished % Math.ceil(this.#files / 10) !== 0) return;
    const seconds = Math.round((performance.now() - this.#startedAtMs) / 1000);
    console.log(`${this.#finished} of ${this.#files} files after ${seconds} s`);
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const costs = modules
      .map((module) => ({ file: module.relativeModuleId, seconds: module.meta().cpuSeconds ?? 0 }))
      .filter(({ seconds }) => seconds > costlySeconds)
      .toSorted((one, other) => other.seconds - one.seconds);
    if (costs.length === 0 || modules.length <= costliestFilesMax) return;
    console.log('The files with the most CPU time:');
    for (const { file, seconds } of costs.slice(0, costliestFilesMax))
      console.log(`${seconds.toFixed(1).padStart(6)} s  ${file}`);
  }
}
