/** `plan show`: lists the plans that can be run by name, and prints their files. */
import { parseYaml, readTextFile, YamlError, UnusableFileError } from '../../lib/text/index.ts';
import { namedPlans, planDirectory } from '../../orchestration/operations/index.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { Table, escapeForTerminal } from '../command/output.ts';

const descriptionIn = (file: string): string => {
  try {
    const { data } = parseYaml(readTextFile(file, { isLenient: true }));
    const isMap = typeof data === 'object' && data !== null;
    return isMap && 'description' in data && typeof data.description === 'string' ? data.description : '';
  } catch (error) {
    if (error instanceof YamlError) return `cannot be read: ${error.problems[0] ?? ''}`;
    if (error instanceof UnusableFileError) return `cannot be read: it ${error.message}`;
    throw error;
  }
};

/** Lists the plans, or prints one plan's file unchanged, so that users can copy and adapt it. */
export const writePlanFiles = (
  { stdout, workingDirectory }: Pick<CommandEnvironment, 'stdout' | 'workingDirectory'>,
  planName: string | undefined,
): void => {
  if (planName !== undefined) {
    const opened = planDirectory(workingDirectory).open(planName);
    stdout.write(opened.read(opened.name)?.content ?? '');
    return;
  }
  new Table(stdout, ['PLAN', 'DESCRIPTION']).write(
    namedPlans(workingDirectory).map(({ name, file }) => [
      escapeForTerminal(name),
      escapeForTerminal(descriptionIn(file)),
    ]),
  );
};
