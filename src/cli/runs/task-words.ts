/** Parses a task's parameters from the command line: `package action=status name=nginx`. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { TaskArgument } from '../../orchestration/operations/index.ts';
import { readTaskJson } from '../../orchestration/plans/index.ts';
import { UsageError } from '../command/exit-codes.ts';

const parameterForm = /^([a-z][a-z0-9_]*)(:?=)([^]*)$/;

/** Behind `=@` stands a file, so that no secret is among the arguments of a process. No message has a value. */
const typedBy = (name: string, sign: string, text: string, workingDirectory: string): TaskArgument => {
  if (sign === ':=') {
    const value = readTaskJson(text);
    if (value !== undefined) return { value };
    throw new UsageError(
      `the value of ${name} is not JSON. := requires JSON: for a string, write ${name}=TEXT`,
    );
  }
  if (!text.startsWith('@')) return { value: text, isBare: true };
  try {
    return { value: readFileSync(resolve(workingDirectory, text.slice(1)), 'utf8').replace(/\n$/, '') };
  } catch {
    throw new UsageError(
      `the file for ${name} cannot be read: for a string that starts with @, write ${name}:=JSON`,
    );
  }
};

export const typedParameters = (
  words: readonly string[],
  workingDirectory: string,
): ReadonlyMap<string, TaskArgument> => {
  const found = new Map<string, TaskArgument>();
  for (const word of words) {
    const [, name, sign = '', text = ''] = parameterForm.exec(word) ?? [];
    if (name === undefined)
      throw new UsageError('a task parameter must have the form name=text or name:=JSON');
    if (found.has(name)) throw new UsageError(`the parameter ${name} is given twice`);
    found.set(name, typedBy(name, sign, text, workingDirectory));
  }
  return found;
};
