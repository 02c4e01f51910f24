/** Parses classes and their parameters from the command line: `profile::shop version=2.4 workers:=4`. */
import {
  readParameter,
  type ClassSection,
  type ParameterValue,
} from '../../orchestration/plans/model/index.ts';
import { UsageError } from '../command/exit-codes.ts';

const parameterForm = /^(?<name>[a-z][a-zA-Z0-9_]*)(?<operator>=|:=)(?<text>.*)$/s;

/** `=` is followed by a string, and `:=` by JSON. The value may be secret, so no message quotes it. */
const valueOf = (name: string, operator: string, text: string): ParameterValue => {
  if (operator === '=') return text;
  const read = readParameter(text, `the value of ${name}`);
  if (read.ok) return read.value;
  throw new UsageError(`${read.problem}. := requires JSON: for a string, write ${name}=TEXT`);
};

/** Each class is followed by its parameters. */
export const classesOf = (words: readonly string[]): readonly ClassSection[] => {
  const sections: { kind: 'class'; name: string; parameters: Record<string, ParameterValue> }[] = [];
  for (const word of words) {
    const { name, operator = '', text = '' } = parameterForm.exec(word)?.groups ?? {};
    if (name === undefined) {
      // A word that is not a parameter names the next class.
      if (word.includes('='))
        throw new UsageError(
          'a class parameter must have the form name=text or name:=JSON, with a valid Puppet parameter name',
        );
      sections.push({ kind: 'class', name: word, parameters: {} });
      continue;
    }
    const section = sections.at(-1);
    if (section === undefined)
      throw new UsageError(`the parameter ${name} must follow its class: --class profile::shop ${name}=…`);
    if (Object.hasOwn(section.parameters, name))
      throw new UsageError(`the parameter ${name} of ${section.name} is given twice`);
    if (operator === '=' && text.toLowerCase() === 'false')
      throw new UsageError(
        `${name} would be the string ${text}, which Puppet treats as true: write ${name}:=false for the Boolean, or ${name}:='"${text}"' for the string`,
      );
    section.parameters[name] = valueOf(name, operator, text);
  }
  return sections;
};
