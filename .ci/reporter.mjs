// A Vitest reporter for .ci/run. It writes to the file in $CI_RESULTS: first the numbers of passed, failed and skipped tests, then a
// line for each failure ("failed: …"), for each group of tests that were skipped for one reason ("skipped: …"), and for each file
// ("time: …"). A skipped test is a failure unless .ci/skips lists it.
import { readFileSync, writeFileSync } from 'node:fs';
import process from 'node:process';

const firstLine = (text = '') => text.split('\n')[0];

const allowedSkips = readFileSync(new URL('skips', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => !/^\s*(#|$)/.test(line))
  .map((line) => {
    const [file, text, why] = line.split('|').map((column) => column.trim());
    if (!file || !text || !why) throw new Error(`.ci/skips: "${line}" is not FILE | TEXT | WHY`);
    return { file, text };
  });

const isAllowed = (test) =>
  allowedSkips.some(
    ({ file, text }) =>
      ['*', test.module.relativeModuleId].includes(file) &&
      [test.fullName, test.result().note].some((said) => said?.includes(text)),
  );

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
    const times = [];
    let [passed, skipped] = [0, 0];
    for (const module of this.#modules.values()) {
      const tests = (state) => [...module.children.allTests(state)];
      const file = module.relativeModuleId;
      times.push(`${Math.round(module.diagnostic().duration / 1000)} s  ${file}`);
      passed += tests('passed').length;
      for (const test of tests('failed'))
        failures.push(`${file}: ${test.fullName}: ${firstLine(test.result().errors[0]?.message)}`);
      // A file that does not load, or a hook that fails.
      for (const suite of [module, ...module.children.allSuites()])
        for (const { message } of suite.errors()) failures.push(`${file}: ${firstLine(message)}`);
      const notRun = [...tests('skipped'), ...tests('pending')];
      const allowed = notRun.filter(isAllowed);
      skipped += allowed.length;
      skips.push(...this.#describe(file, allowed));
      const unlisted = notRun.filter((test) => !allowed.includes(test));
      failures.push(
        ...this.#describe(file, unlisted).map((line) => `skipped, but not in .ci/skips: ${line}`),
      );
    }
    if (passed === 0 && failures.length === 0) failures.push('no test was run');
    const lines = [
      `${passed} ${failures.length} ${skipped}`,
      ...failures.map((line) => `failed: ${line}`),
      ...skips.map((line) => `skipped: ${line}`),
      ...times.map((line) => `time: ${line}`),
    ];
    writeFileSync(process.env.CI_RESULTS, `${lines.join('\n')}\n`);
  }

  /** A line for each reason. */
  #describe(file, skippedTests) {
    const groups = new Map();
    for (const test of skippedTests) {
      const reason = this.#reasonOf(test);
      groups.set(reason, [...(groups.get(reason) ?? []), test]);
    }
    return [...groups].map(
      ([reason, [first, ...more]]) =>
        `${file}: "${first.fullName}"${more.length === 0 ? '' : ` and ${more.length} more`}: ${reason}`,
    );
  }

  #reasonOf(test) {
    const { note } = test.result();
    if (note) return note;
    for (let suite = test.parent; suite; suite = suite.parent)
      if (suite.errors().length > 0) return 'the set-up failed';
    return [...(this.#reasons.get(test.module.moduleId) ?? ['the test gives no reason'])].join('; ');
  }
}
