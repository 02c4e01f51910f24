/** This is not in `lib/text`, because the library's declarations must not need the types of `yaml`. */
import { parseDocument, type Document } from 'yaml';
import { cleanYaml } from '../../lib/text/index.ts';

/** For a command that copies or edits a file, and keeps its comments. It accepts whatever `parseYaml` does. Check its `errors`. */
export const editableYaml = (source: string): Document.Parsed => parseDocument(cleanYaml(source));
