/**
 * Parses the plan steps `upload` and `download`, with Bolt's keywords.
 *
 * The caller is the program that starts the run. `reportProblem` records an error at a keyword's line, and returns undefined.
 */
import {
  fileModeDescription,
  fileOwnerDescription,
  nodePathDescription,
  isDownloadDirectory,
  isFileMode,
  isFileOwner,
  isNodePath,
  lastPathSegment,
  forMessage,
  type FileWork,
  type UploadWork,
} from '../model/index.ts';
import type { YamlPart } from './parts.ts';

/** The caller's files. Available only if the caller stays connected during the run. */
export interface LocalFiles {
  /** Resolves an upload's source path, or returns an error message. */
  readonly sourceOf: (path: string) => { readonly source: string } | string;
}

const noCallerMessage =
  'needs a machine that stays connected during the run, which a schedule or a published plan does not have: use futurestore plan run, or manage the file in a class';

const exampleDestinations = { upload: '/etc/motd', download: 'logs' } as const;

/** The action's keyword holds the source, as in `upload: files/motd`. Returns undefined after reporting an unusable step. */
export const fileWork = (
  action: FileWork['action'],
  step: YamlPart,
  files: LocalFiles | undefined,
  { parallel }: Pick<FileWork, 'parallel'>,
): FileWork | undefined => {
  const common = { kind: 'file', ...(parallel && { parallel }) } as const;
  const sourceField = step.field(action);
  const source = sourceField?.text();
  const destinationField = step.field('destination');
  const destination = destinationField?.text();
  if (destinationField === undefined)
    step.reportProblem(`has no destination: add one, such as destination: ${exampleDestinations[action]}`);
  if (files === undefined) return sourceField?.reportProblem(noCallerMessage);
  if (source === undefined || destination === undefined) return undefined;

  if (action === 'download') {
    if (!isNodePath(source) || lastPathSegment(source) === '')
      return sourceField?.reportProblem(
        `${forMessage(source)} must be ${nodePathDescription}, and not / itself`,
      );
    if (!isDownloadDirectory(destination))
      return destinationField?.reportProblem(
        `${forMessage(destination)} must be a relative path without . or ..: it is created in the directory downloads`,
      );
    return { ...common, action, source, destination };
  }

  const sourceOrProblem = files.sourceOf(source);
  if (typeof sourceOrProblem === 'string') return sourceField?.reportProblem(sourceOrProblem);
  if (!isNodePath(destination))
    return destinationField?.reportProblem(`${forMessage(destination)} must be ${nodePathDescription}`);
  return { ...common, action, ...sourceOrProblem, destination, ...readUploadOptions(step) };
};

const readUploadOptions = (step: YamlPart): Pick<UploadWork, 'replace' | 'mode' | 'owner'> => {
  const replace = step.field('replace')?.flag() === true;
  const mode = checkedText(step.field('mode'), isFileMode, fileModeDescription);
  const owner = checkedText(step.field('owner'), isFileOwner, fileOwnerDescription);
  return {
    ...(replace && { replace }),
    ...(mode !== undefined && { mode }),
    ...(owner !== undefined && { owner }),
  };
};

const checkedText = (
  field: YamlPart | undefined,
  isValid: (text: string) => boolean,
  expected: string,
): string | undefined => {
  const text = field?.text();
  return text === undefined || isValid(text)
    ? text
    : field?.reportProblem(`${forMessage(text)} must be ${expected}`);
};
