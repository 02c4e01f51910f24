// A Vitest reporter for .ci/run. It writes to the file in $CI_RESULTS: first the numbers of passed, failed and skipped tests, then a
// line for each failure ("failed: …") and for each group of tests that were skipped for one reason ("skipped: …").
import { writeFileSync } from 'node:fs';
import process from 'node:process';

const firstLine = (text = '') => text.split('\n')[0];

// oxlint-disable-next-line import/no-default-export -- Vitest loads a reporter by its default export
export default class Reporter {
  /** By file: the reasons that it printed as "SKIPPED: reason", since `skipIf` takes none. */
  #reasons = new Map();
  /** By file: its latest result. Measured tests are repeated if the machine was busy. */
  #modules = new Map();
  #vitest;

  onInit(vitest) {
    this.#vitest = vitest;
  }

  onUserConsoleLog({ content, taskId }) {
    const file = this.#vitest.state.idMap.get(taskId)?.file.filepath;
    for (const [, reason] of content.matchAll(/^SKIPPED: (.*)/gm))
      this.#reasons.set(file, new Set(this.#reasons.get(file)).add(reason));
  }

  onTestRunEnd(modules, errors) {
    for (const module of modules) this.#modules.set(module.moduleId, module);
    const failures = errors.map(({ message }) => `outside of any test: ${firstLine(message)}`);
    const skips = [];
    let [passed, skipped] = [0, 0];
    for (const module of this.#modules.values()) {
      const tests = (state) => [...module.children.allTests(state)];
      const file = module.relativeModuleId;
      passed += tests('passed').length;
      for (const test of tests('failed'))
        failures.push(`${file}: ${test.fullName}: ${firstLine(test.result().errors[0]?.message)}`);
      // A file that does not load, or a hook that fails.
      for (const suite of [module, ...module.children.allSuites()])
        for (const { message } of suite.errors()) failures.push(`${file}: ${firstLine(message)}`);
      const groups = new Map();
      for (const test of [...tests('skipped'), ...tests('pending')]) {
        const reason = this.#reasonOf(test);
        groups.set(reason, [...(groups.get(reason) ?? []), test]);
        skipped += 1;
      }
      for (const [reason, [first, ...more]] of groups) {
        const which = more.length === 0 ? `"${first.fullName}"` : `${more.length + 1} tests`;
        skips.push(`${file}: ${which}: ${reason}`);
      }
    }
    if (passed === 0 && failures.length === 0) failures.push('no test was run');
    const lines = [
      `${passed} ${failures.length} ${skipped}`,
      ...failures.map((line) => `failed: ${line}`),
      ...skips.map((line) => `skipped: ${line}`),
    ];
    writeFileSync(process.env.CI_RESULTS, `${lines.join('\n')}\n`);
  }

  #reasonOf(test) {
    const { note } = test.result();
    if (note) return note;
    for (let suite = test.parent; suite; suite = suite.parent)
      if (suite.errors().length > 0) return 'the set-up failed';
    return [...(this.#reasons.get(test.module.moduleId) ?? ['the test gives no reason'])].join('; ');
  }
}
