/** The JSON of a task's metadata, and of what a node says about its tasks. Unknown fields are ignored. */
import {
  dictionary,
  list,
  object,
  oneOf,
  optional,
  optionalOrNull,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import { taskInputs, exactJsonData } from '../model/index.ts';

const optionalStrings = optional(list(text));
const description = optional(text);
const optionalBoolean = optional(yesOrNo);
const inputMethod = optional(oneOf(taskInputs));

const parameter = object({
  type: optional(text),
  default: optionalOrNull(exactJsonData),
  description,
  sensitive: optionalBoolean,
});

const implementation = object({
  name: text,
  requirements: optionalStrings,
  files: optionalStrings,
  input_method: inputMethod,
  remote: optionalBoolean,
});

/** The JSON file beside a task, as Bolt defines it. */
export const taskMetadata = object({
  description,
  parameters: optional(dictionary(parameter)),
  implementations: optional(list(implementation)),
  files: optionalStrings,
  input_method: inputMethod,
  supports_noop: optionalBoolean,
  private: optionalBoolean,
  remote: optionalBoolean,
});

/** A node's description of one of its tasks. */
export const taskDescription = object({
  /** The names of the files in the module's `tasks` directory. */
  files: list(text),
  /** The unparsed text of the task's JSON file. */
  metadata: optional(text),
  /** The definitions of the Puppet type aliases that its parameters use, by name. */
  aliases: optional(dictionary(text)),
  /** The checksums of the task's files. */
  sums: dictionary(text),
});

/** A node's answer when it is asked to describe one task, or to list all. Exactly one field is set. */
export const taskAnswer = object({
  task: optional(taskDescription),
  tasks: optional(list(object({ name: text, description: text }))),
  problem: optional(text),
});
