// Generates code from proto/ into src/protocol/generated/ (never edited, never committed):
//   messages.js     the binary form of all messages, by protobufjs
//   agent.js        the part of it that is from agent.proto, which is all that a client loads
//   json-fields.js  the fields of the agents' messages, which json-mapping.ts reads and writes as JSON
// It does nothing unless a .proto file is newer than these.
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import { root } from './files.mjs';

const protoDirectory = join(root, 'proto');
const generated = join(root, 'src', 'protocol', 'generated');
const names = ['messages', 'agent', 'json-fields'].flatMap((name) => [`${name}.js`, `${name}.d.ts`]);

const sources = readdirSync(protoDirectory)
  .filter((name) => name.endsWith('.proto'))
  .map((name) => join(protoDirectory, name));

if (!isUpToDate()) {
  console.error('Generating code from proto/…');
  mkdirSync(generated, { recursive: true });
  generateMessages();
  generateJsonFields();
}

function isUpToDate() {
  const newestSource = Math.max(
    ...[...sources, fileURLToPath(import.meta.url)].map((file) => statSync(file).mtimeMs),
  );
  return names.every((name) => {
    const file = join(generated, name);
    return existsSync(file) && statSync(file).mtimeMs > newestSource;
  });
}

/**
 * Files are written under another name first, so that a build that runs at the same time never reads half of one.
 * @param {string} name
 */
function temporaryName(name) {
  return join(generated, `new-${process.pid}-${name}`);
}

function generateMessages() {
  const pbjs = createRequire(import.meta.url).resolve('protobufjs-cli/bin/pbjs');
  const flags =
    '-t static-module -w esm --null-semantics --force-number --no-delimited --no-typeurl --no-service --no-create --no-verify --no-convert --dependency protobufjs/minimal.js -d';
  const temporary = temporaryName('messages.js');
  execFileSync(process.execPath, [pbjs, ...flags.split(' '), '-o', temporary, ...sources], {
    stdio: 'inherit',
  });
  renameSync(temporary.replace(/\.js$/, '.d.ts'), join(generated, 'messages.d.ts'));
  splitMessages(readFileSync(temporary, 'utf8'));
}

/**
 * Moves the package `agent` to a module of its own. protobufjs can only generate a file together with all its imports.
 * @param {string} code
 */
function splitMessages(code) {
  const [header] = /^[^]*?(?=^export const futurestore )/m.exec(code) ?? [];
  const [agent] = /(?<=^ {4}futurestore\.agent = )[^]*?^ {4}\}\)\(\)/m.exec(code) ?? [];
  if (header === undefined || agent === undefined)
    throw new Error('the output of protobufjs has an unknown form: update scripts/generate.mjs');
  write('agent.js', `${header}export const agent = ${agent.replaceAll('$root.futurestore.', '')};\n`);
  write(
    'agent.d.ts',
    `import type { futurestore } from './messages.js';\n\nexport declare const agent: typeof futurestore.agent;\n`,
  );
  write('messages.js', `import { agent } from './agent.js';\n${code.replace(agent, 'agent')}`);
}

function generateJsonFields() {
  const agent = protobuf.loadSync(join(protoDirectory, 'agent.proto')).lookup('futurestore.agent');
  if (!(agent instanceof protobuf.Namespace)) throw new Error('agent.proto has no package futurestore.agent');
  const types = agent.nestedArray.filter((nested) => nested instanceof protobuf.Type);
  const enums = agent.nestedArray.filter((nested) => nested instanceof protobuf.Enum);
  const messageNames = types.map(({ name }) => name);
  const enumNames = enums.map(({ name }) => name);
  const scalars = new Set();
  /** @type {Record<string, object>} */
  const fields = {};
  for (const type of types) {
    const oneofs = type.oneofsArray.filter(({ isProto3Optional }) => !isProto3Optional);
    if (oneofs.length > 1)
      throw new Error(`${type.name} has two oneofs: json-mapping.ts expects at most one`);
    /** @type {Record<string, object>} */
    const ofType = (fields[type.name] = {});
    for (const field of type.fieldsArray) {
      if (field.map)
        throw new Error(`${type.name}.${field.name} is a map, which json-mapping.ts does not support`);
      const isMessage = messageNames.includes(field.type);
      if (!isMessage && !enumNames.includes(field.type)) scalars.add(field.type);
      const explicit = isMessage || field.partOf !== null;
      ofType[field.name] = {
        type: field.type,
        presence: field.repeated ? 'repeated' : explicit ? 'explicit' : 'implicit',
        oneof: oneofs.some((oneof) => oneof === field.partOf),
      };
    }
  }
  /** @param {Iterable<string>} members */
  const union = (members) => [...members].map((member) => `'${member}'`).join(' | ');
  const declarations = `export type MessageName = ${union(messageNames)};
export type EnumName = ${union(enumNames)};
export type ScalarName = ${union(scalars)};

export interface JsonField {
  readonly type: MessageName | EnumName | ScalarName;
  /** implicit: the default value is not written, and a field that is absent has it. */
  readonly presence: 'implicit' | 'explicit' | 'repeated';
  /** The field belongs to the message's only oneof. */
  readonly oneof: boolean;
}

/** By the names of the message and of the field, in the order of agent.proto. */
export declare const jsonFields: Readonly<Record<MessageName, Readonly<Record<string, JsonField>>>>;
`;
  write('json-fields.d.ts', declarations);
  write('json-fields.js', `export const jsonFields = ${JSON.stringify(fields, undefined, 2)};\n`);
}

/**
 * @param {string} name
 * @param {string} text
 */
function write(name, text) {
  writeFileSync(temporaryName(name), text);
  renameSync(temporaryName(name), join(generated, name));
}
