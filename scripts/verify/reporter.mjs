// A Vitest reporter. It appends each result to the file in $VERIFY_RESULTS at once, because the run may be stopped at any time.
import { appendFileSync } from 'node:fs';
import process from 'node:process';

/**
 * @typedef {object} FileResult
 * @property {string} file
 * @property {string} [failure] The first line of an error. Without one, the file has finished.
 * @property {number} [skipped] How many of its tests were skipped.
 */

/** @param {FileResult} result */
const record = (result) => appendFileSync(process.env['VERIFY_RESULTS'] ?? '', `${JSON.stringify(result)}\n`);

/** @param {{ message?: string } | undefined} error */
const firstLine = (error) => error?.message?.split('\n')[0] ?? 'it failed';

// oxlint-disable-next-line import/no-default-export -- Vitest loads a reporter by its default export
export default class Reporter {
  /** @type {import('vitest/node').Vitest | undefined} */
  #vitest;

  /** @param {import('vitest/node').Vitest} vitest */
  onInit(vitest) {
    this.#vitest = vitest;
  }

  /** @param {import('vitest/node').TestCase} test */
  onTestCaseResult(test) {
    const { state, errors } = test.result();
    if (state === 'failed')
      record({ file: test.module.relativeModuleId, failure: `${test.fullName}: ${firstLine(errors[0])}` });
  }

  /** @param {import('vitest/node').TestModule} module */
  onTestModuleEnd(module) {
    const file = module.relativeModuleId;
    // A file that does not load, or a hook that fails.
    for (const suite of [module, ...module.children.allSuites()])
      for (const error of suite.errors()) record({ file, failure: firstLine(error) });
    for (const error of this.#vitest?.state.getUnhandledErrors() ?? [])
      record({ file: 'outside of any test', failure: firstLine(/** @type {Error} */ (error)) });
    record({ file, skipped: [...module.children.allTests('skipped')].length });
  }
}
