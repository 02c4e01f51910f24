// The end of npm run verify: what has passed, what has failed, and what was left out.
import { basename, dirname } from 'node:path';

/** @typedef {import('./steps.mjs').Step} Step */

/** @param {readonly Step[]} steps */
export const isPassed = (steps) => steps.every(({ ok }) => ok);

/** @param {number} seconds */
const durationOf = (seconds) =>
  `${Math.floor(seconds / 60)} min ${String(Math.floor(seconds % 60)).padStart(2, '0')} s`;

/** @param {readonly string[]} files */
const byDirectory = (files) =>
  [...new Set(files.map((file) => dirname(file)))].map((directory) => {
    const names = files
      .filter((file) => dirname(file) === directory)
      .map((file) => basename(file, '.test.ts'));
    return `    ${directory}: ${names.join(', ')}`;
  });

/** @param {Step} step */
const linesOf = ({ name, ok, seconds, files }) => {
  const failures = files.flatMap(({ file, failure }) =>
    failure === undefined ? [] : [`    ${file}: ${failure}`],
  );
  const count = new Set(files.map(({ file }) => file)).size;
  const verdict = ok ? 'passed' : 'FAILED';
  return [
    `${verdict}  ${durationOf(seconds)}  ${name}${count > 0 ? ` (files: ${count})` : ''}`,
    ...new Set(failures),
  ];
};

/**
 * @param {object} run
 * @param {readonly Step[]} run.steps
 * @param {readonly string[]} run.unfinished Slow tests that the change can affect.
 * @param {string} run.unfinishedList The file that lists them.
 * @param {number} run.unaffected How many other slow tests there are.
 * @param {readonly string[]} run.parts The long parts that the change touches.
 * @param {number} run.minutes The time limit.
 * @param {number} run.seconds
 */
export const reportOf = ({ steps, unfinished, unfinishedList, unaffected, parts, minutes, seconds }) => {
  const skipping = steps.flatMap(({ files }) => files.filter(({ skipped = 0 }) => skipped > 0));
  const lines = [...steps.flatMap(linesOf), '', 'Left out:'];
  if (unfinished.length > 0)
    lines.push(
      `- Slow test files that your change can affect, but that did not fit into ${minutes} minutes: ${unfinished.length}`,
      ...byDirectory(unfinished),
      `  npx vitest run $(cat ${unfinishedList})`,
    );
  if (skipping.length > 0)
    lines.push(
      '- Tests that skip themselves, for example without a program that they need, in:',
      ...byDirectory(skipping.map(({ file }) => file)),
    );
  lines.push(
    `- Slow test files that name no changed file: ${unaffected}`,
    '  npm run test:slow',
    "- Tests of real processes, measurements, mutations, more seeds and the Puppet module's linters",
    '  .ci/run --fixed (as root, it installs packages)',
    ...(parts.length === 0
      ? ['- The long parts, of which your change touches none']
      : [
          '- The long parts, of which your change touches these:',
          `  npm run test:long -- ${parts.join(' ')}`,
        ]),
  );
  const rest =
    unfinished.length === 0 ? '' : `, without ${unfinished.length} of the affected slow test files`;
  return [...lines, '', `${isPassed(steps) ? 'PASSED' : 'FAILED'} in ${durationOf(seconds)}${rest}`].join(
    '\n',
  );
};
