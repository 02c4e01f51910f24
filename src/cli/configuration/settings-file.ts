/**
 * Checks a YAML file against a table of settings, and reports all problems at once, each with its line.
 *
 * The table is a valibot schema. A `place` is a setting's path, such as `cluster.members[1]`.
 */
import * as v from 'valibot';
import { parseYaml, placeOfPath, YamlError, type YamlFile } from '../../lib/text/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { placeOf, unknownSettings, type SettingProblem } from './schema-walk.ts';

/** A file of the wrong kind can have a problem on every line. */
const problemsShownMax = 20;

export const invalidFileError = (file: string, problems: readonly string[]): FuturestoreError => {
  const shown = problems.slice(0, problemsShownMax);
  if (problems.length > shown.length) shown.push(`and ${problems.length - shown.length} more`);
  return new FuturestoreError('CONFIGURATION_INVALID', `${file}: ${shown.join('; ')}`);
};

const readYaml = (text: string, file: string): YamlFile => {
  try {
    return parseYaml(text);
  } catch (error) {
    if (error instanceof YamlError) throw invalidFileError(file, error.problems);
    throw error;
  }
};

interface FileChecks<Settings> {
  readonly file: string;
  /** The error message for an empty file. */
  readonly ifEmpty: string;
  /** Finds conflicts between settings that are each valid. `data`: the file's content, without defaults. */
  readonly contradictions: (settings: Settings, data: unknown) => readonly SettingProblem[];
}

/** The settings as written in the file, with defaults. Throws CONFIGURATION_INVALID with all problems. */
export const checkedFile = <Table extends v.GenericSchema>(
  table: Table,
  text: string,
  { file, ifEmpty, contradictions }: FileChecks<v.InferOutput<Table>>,
): v.InferOutput<Table> => {
  const { data, located: withLineNumber } = readYaml(text, file);
  if (data === undefined) throw invalidFileError(file, [ifEmpty]);
  /** For example 'line 7, cluster.members[1].name: is missing'. */
  const formatProblem = ({ place, name: unknownName, problem }: SettingProblem): string => {
    // For an unknown setting, the message shows the enclosing place, but with the line of the setting itself.
    const placeOfLine = unknownName === undefined ? place : placeOfPath([place, unknownName]);
    const where = withLineNumber(placeOfLine, /* shown */ place);
    return `${where === '' ? 'the file' : where}: ${problem}`;
  };
  const unknown = unknownSettings(table, data);
  const parsed = v.safeParse(table, data);
  const wrong = (parsed.issues ?? []).map((issue) => ({
    place: placeOf(issue),
    // For a missing entry, valibot's own message would name only its type.
    problem: issue.input === undefined ? 'is missing' : issue.message,
  }));
  if (!parsed.success) throw invalidFileError(file, [...unknown, ...wrong].map(formatProblem));
  const problems = [...unknown, ...contradictions(parsed.output, data)];
  if (problems.length > 0) throw invalidFileError(file, problems.map(formatProblem));
  return parsed.output;
};
