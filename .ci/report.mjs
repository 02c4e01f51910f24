// Reads a report of vitest (--reporter=json). First line: how many tests passed, failed, and were skipped; then a line for
// each failure.
import { readFileSync } from 'node:fs';
import process from 'node:process';

const file = process.argv[2];
// Empty where the tests ended before they had a result.
const text = readFileSync(file, 'utf8');
const report = text === '' ? undefined : JSON.parse(text);
const failures = [];
const firstLine = (text) => (text ?? '').split('\n')[0];
for (const { name, status, message, assertionResults } of report?.testResults ?? []) {
  const path = name.replace(`${process.cwd()}/`, '');
  const failed = assertionResults.filter((test) => test.status === 'failed');
  for (const { fullName, failureMessages } of failed)
    failures.push(`${path}: ${fullName}: ${firstLine(failureMessages[0])}`);
  // A file that does not load, or a hook that fails.
  if (status === 'failed' && failed.length === 0) failures.push(`${path}: ${firstLine(message)}`);
}
const passed = report?.numPassedTests ?? 0;
if (passed === 0 && failures.length === 0) failures.push('no test was run');
console.log(passed, failures.length, (report?.numPendingTests ?? 0) + (report?.numTodoTests ?? 0));
for (const failure of failures) console.log(failure);
