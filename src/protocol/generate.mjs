// Generates code from proto/ into src/protocol/generated/ (never edited, never committed):
//   messages.js        protobuf's binary form of the agents' messages, by protobufjs
//   store-messages.js  the same with those of the log and of the servers, which no client needs
//   json-fields.js     the fields of the agents' messages, which json-mapping.ts reads and writes as JSON
//
//   node src/protocol/generate.mjs              generates them, if a .proto file is newer
//   node src/protocol/generate.mjs --copy DIR   copies them to DIR, for a build
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';

const here = dirname(fileURLToPath(import.meta.url));
const root = join(here, '..', '..');
const protoDirectory = join(root, 'proto');
const generated = join(here, 'generated');
const names = ['messages', 'store-messages', 'json-fields'].flatMap((name) => [`${name}.js`, `${name}.d.ts`]);

if (process.argv[2] === '--copy') {
  const target = join(root, process.argv[3]);
  mkdirSync(target, { recursive: true });
  for (const name of names) copyFileSync(join(generated, name), join(target, name));
} else {
  const sources = readdirSync(protoDirectory)
    .filter((name) => name.endsWith('.proto'))
    .map((name) => join(protoDirectory, name));
  if (!isUpToDate(sources)) {
    mkdirSync(generated, { recursive: true });
    generateMessages(sources);
    generateJsonFields();
  }
}

function isUpToDate(sources) {
  const newestSource = Math.max(
    ...[...sources, fileURLToPath(import.meta.url)].map((file) => statSync(file).mtimeMs),
  );
  return names.every((name) => {
    const file = join(generated, name);
    return existsSync(file) && statSync(file).mtimeMs > newestSource;
  });
}

/** Files are written under another name first, so that a build that runs at the same time never reads half of one. */
function temporaryName(name) {
  return join(generated, `new-${process.pid}-${name}`);
}

function generateMessages(sources) {
  const pbjs = createRequire(import.meta.url).resolve('protobufjs-cli/bin/pbjs');
  const flags =
    '-t static-module -w esm --null-semantics --force-number --no-delimited --no-typeurl --no-service --no-create --no-verify --no-convert --dependency protobufjs/minimal.js -d';
  const temporary = temporaryName('messages.js');
  execFileSync(process.execPath, [pbjs, ...flags.split(' '), '-o', temporary, ...sources], {
    stdio: 'inherit',
  });
  renameSync(temporary.replace(/\.js$/, '.d.ts'), join(generated, 'messages.d.ts'));
  const code = readFileSync(temporary, 'utf8');
  const [beginning, log, end] = [
    'export const futurestore',
    '    futurestore.log = ',
    '    return futurestore;',
  ].map((text) => code.indexOf(text));
  if (!(beginning > 0 && log > beginning && end > log))
    throw new Error('the code of protobufjs looks different: the messages of the store are not found in it');
  write('messages.js', code.slice(0, log) + code.slice(end));
  const imported = "import { futurestore } from './messages.js';\n";
  write(
    'store-messages.js',
    `${code.slice(0, beginning)}${imported}${code.slice(log, end)}export { futurestore };\n`,
  );
  write('store-messages.d.ts', "export { futurestore } from './messages.js';\n");
}

function generateJsonFields() {
  const agent = protobuf.loadSync(join(protoDirectory, 'agent.proto')).lookup('futurestore.agent');
  const types = agent.nestedArray.filter((nested) => nested instanceof protobuf.Type);
  const enums = agent.nestedArray.filter((nested) => nested instanceof protobuf.Enum);
  const messageNames = types.map(({ name }) => name);
  const enumNames = enums.map(({ name }) => name);
  const scalars = new Set();
  const fields = {};
  for (const type of types) {
    const oneofs = type.oneofsArray.filter(({ isProto3Optional }) => !isProto3Optional);
    if (oneofs.length > 1)
      throw new Error(`${type.name} has two oneofs: json-mapping.ts expects at most one`);
    fields[type.name] = {};
    for (const field of type.fieldsArray) {
      if (field.map) throw new Error(`${type.name}.${field.name} is a map: json-mapping.ts knows none`);
      const isMessage = messageNames.includes(field.type);
      if (!isMessage && !enumNames.includes(field.type)) scalars.add(field.type);
      const explicit = isMessage || field.partOf !== null;
      fields[type.name][field.name] = {
        type: field.type,
        presence: field.repeated ? 'repeated' : explicit ? 'explicit' : 'implicit',
        oneof: oneofs.includes(field.partOf),
      };
    }
  }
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

function write(name, text) {
  writeFileSync(temporaryName(name), text);
  renameSync(temporaryName(name), join(generated, name));
}
