// Runs the slow tests that its arguments name, in that order. steps.mjs starts it as the leader of a process group.
import { relative } from 'node:path';
import process from 'node:process';
import { BaseSequencer, createVitest } from 'vitest/node';
import Reporter from './reporter.mjs';

const files = process.argv.slice(2);

class InGivenOrder extends BaseSequencer {
  /**
   * @override
   * @param {import('vitest/node').TestSpecification[]} specifications
   */
  async sort(specifications) {
    /** @param {import('vitest/node').TestSpecification} specification */
    const place = ({ moduleId }) => files.indexOf(relative('.', moduleId));
    return specifications.toSorted((one, other) => place(one) - place(other));
  }
}

// Ctrl-C reaches only the parent.
process.on('disconnect', () => process.kill(0, 'SIGKILL'));

const vitest = await createVitest('test', {
  watch: false,
  project: ['slow'],
  reporters: ['default', new Reporter()],
  sequence: { sequencer: InGivenOrder },
});
// Unlike a signal, this lets the running tests clean up.
process.on('message', () => void vitest.cancelCurrentRun('keyboard-input'));
await vitest.start(files);
await vitest.close();
process.exit();
