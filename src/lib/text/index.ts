/** Text from and for people: text files, YAML, safe printing, and suggestions for misspelled names. */
export { editDistance, nearestName } from './nearest-name.ts';
export { onOneLine, printableJson, withoutUnprintable } from './printable-json.ts';
export {
  decodeText,
  decodeTextFile,
  decodeTextStream,
  EncodingError,
  encodingProblem,
  placeOfPath,
  readTokenText,
  UnusableFileError,
} from './text-files.ts';
export { readTextFile, readWholeFile, readWholeStream, searchableTextOf } from './read-text-file.ts';
export { cleanYaml, parseYaml, withLastLine, YamlError, type YamlFile } from './yaml-files.ts';
export { amountOfBytes } from './amounts.ts';
export { escapeForTerminal, withoutColours } from './visible.ts';
export { commandReboots, shellLineReboots } from './reboot-commands.ts';
