/**
 * Builds an RPM package: a lead, a header with checksums, a header with the package's metadata, and a compressed cpio archive.
 * See https://rpm-software-management.github.io/rpm/manual/format_v4.html.
 */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { PackageParts } from './contents.ts';
import type { PackagedFile } from '../../src/cli/cluster/tar.ts';

const level = 6;

/** The types of values in a header. */
const types = { int16: 3, int32: 4, text: 6, bytes: 7, texts: 8, translated: 9 } as const;

interface Value {
  readonly type: keyof typeof types;
  readonly count: number;
  readonly data: Uint8Array;
}

const int32 = (...values: readonly number[]): Value => {
  const data = Buffer.alloc(4 * values.length);
  values.forEach((value, index) => data.writeUInt32BE(value, 4 * index));
  return { type: 'int32', count: values.length, data };
};
const int16 = (values: readonly number[]): Value => {
  const data = Buffer.alloc(2 * values.length);
  values.forEach((value, index) => data.writeUInt16BE(value, 2 * index));
  return { type: 'int16', count: values.length, data };
};
const texts = (values: readonly string[], type: Value['type'] = 'texts'): Value => ({
  type,
  count: values.length,
  data: Buffer.from(values.map((value) => `${value}\0`).join('')),
});
const text = (value: string): Value => texts([value], 'text');
const translated = (value: string): Value => texts([value], 'translated');
const bytes = (data: Uint8Array): Value => ({ type: 'bytes', count: data.length, data });

const alignments: Partial<Record<Value['type'], number>> = { int16: 2, int32: 4 };

/** `region`: the tag that says which entries a signature covers, which are all. */
const headerOf = (region: number, values: ReadonlyMap<number, Value>): Uint8Array => {
  const sorted = [...values].sort(([one], [other]) => one - other);
  const entries: Uint8Array[] = [];
  const store: Uint8Array[] = [];
  let size = 0;
  const entry = (tag: number, type: number, offset: number, count: number): Uint8Array => {
    const data = Buffer.alloc(16);
    data.writeInt32BE(tag, 0);
    data.writeInt32BE(type, 4);
    data.writeInt32BE(offset, 8);
    data.writeInt32BE(count, 12);
    return data;
  };
  for (const [tag, { type, count, data }] of sorted) {
    const alignment = alignments[type] ?? 1;
    const gap = (alignment - (size % alignment)) % alignment;
    store.push(new Uint8Array(gap), data);
    entries.push(entry(tag, types[type], size + gap, count));
    size += gap + data.length;
  }
  // The region ends with an entry of its own in the store, which points back to the first one.
  entries.unshift(entry(region, types.bytes, size, 16));
  store.push(entry(region, types.bytes, -16 * entries.length, 16));
  const start = Buffer.from('8eade801000000000000000000000000', 'hex');
  start.writeUInt32BE(entries.length, 8);
  start.writeUInt32BE(size + 16, 12);
  return Buffer.concat([start, ...entries, ...store]);
};

const directoryBit = 0o040000;
const fileBit = 0o100000;
const fullMode = ({ content, mode }: PackagedFile): number =>
  mode | (content === undefined ? directoryBit : fileBit);

const cpio = (files: readonly PackagedFile[], modifiedSeconds: number): Uint8Array => {
  const hex = (value: number): string => value.toString(16).padStart(8, '0');
  const padded = (data: Uint8Array): readonly Uint8Array[] => [
    data,
    new Uint8Array((4 - (data.length % 4)) % 4),
  ];
  const member = (name: string, number: number, mode: number, content: Uint8Array): Uint8Array[] => {
    const fields = [number, mode, 0, 0, 1, modifiedSeconds, content.length, 0, 0, 0, 0, name.length + 1, 0];
    return [...padded(Buffer.from(`070701${fields.map(hex).join('')}${name}\0`)), ...padded(content)];
  };
  return Buffer.concat([
    ...files.flatMap((file, index) =>
      member(`./${file.path}`, index + 1, fullMode(file), file.content ?? new Uint8Array()),
    ),
    ...member('TRAILER!!!', 0, 0, new Uint8Array()),
  ]);
};

const sha256 = (data: Uint8Array): string => createHash('sha256').update(data).digest('hex');

type Need = readonly [name: string, flags: number, version: string];

/** What rpm checks before it installs. The numbers say `<=` or `>=`, and who needs it. */
const needsOf = ({ systemNode }: PackageParts): readonly Need[] => [
  ['/bin/sh', 0x1f00, ''],
  ['libc.so.6(GLIBC_2.28)(64bit)', 0x4000, ''],
  ['libstdc++.so.6(GLIBCXX_3.4.21)(64bit)', 0x4000, ''],
  systemNode === undefined ? ['libatomic.so.1()(64bit)', 0x4000, ''] : ['nodejs(engine)', 0xc, systemNode],
  ['rpmlib(CompressedFileNames)', 0x100000a, '3.0.4-1'],
  ['rpmlib(FileDigests)', 0x100000a, '4.6.0-1'],
  ['rpmlib(PayloadFilesHavePrefix)', 0x100000a, '4.0-1'],
  ['shadow-utils', 0x1000, ''],
];
const equal = 8;
const keptConfiguration = 0x11;

/** These directories belong to the system. */
const systemDirectories = new Set([
  'etc',
  'etc/default',
  'usr',
  'usr/bin',
  'usr/lib',
  'usr/lib/systemd',
  'usr/lib/systemd/system',
  'usr/share',
  'usr/share/doc',
]);

const fileValues = (
  files: readonly PackagedFile[],
  modifiedSeconds: number,
): (readonly [number, Value])[] => {
  const directories = [...new Set(files.map(({ path }) => `/${posix.dirname(path)}/`))];
  const sizes = files.map(({ content }) => content?.length ?? 4096);
  const all = <Item>(item: Item): Item[] => files.map(() => item);
  return [
    [1009, int32(sizes.reduce((sum, size) => sum + size, 0))],
    [1028, int32(...sizes)],
    [1030, int16(files.map(fullMode))],
    [1033, int16(all(0))],
    [1034, int32(...all(modifiedSeconds))],
    [1035, texts(files.map(({ content }) => (content === undefined ? '' : sha256(content))))],
    [1036, texts(all(''))],
    [1037, int32(...files.map((file) => (file.isConfiguration === true ? keptConfiguration : 0)))],
    [1039, texts(all('root'))],
    [1040, texts(all('root'))],
    [1045, int32(...all(0xffffffff))],
    [1095, int32(...all(1))],
    [1096, int32(...files.map((_, index) => index + 1))],
    [1097, texts(all(''))],
    [1116, int32(...files.map(({ path }) => directories.indexOf(`/${posix.dirname(path)}/`)))],
    [1117, texts(files.map(({ path }) => posix.basename(path)))],
    [1118, texts(directories)],
    [5011, int32(8)],
  ];
};

/** rpm tells its scripts how many versions are left: none when the package is removed. */
const scriptValues = ({ scripts }: PackageParts): (readonly [number, Value])[] => [
  [1024, text(scripts.installed)],
  [1086, text('/bin/sh')],
  [1025, text(`if [ "$1" = 0 ]; then\n${scripts.beforeRemoval}fi\n`)],
  [1087, text('/bin/sh')],
  [1026, text(scripts.removed)],
  [1088, text('/bin/sh')],
];

const leadOf = (name: string): Uint8Array => {
  const lead = Buffer.alloc(96);
  lead.write('edabeedb0300', 'hex');
  lead.writeUInt16BE(1, 8);
  lead.write(name.slice(0, 65), 10);
  lead.writeUInt16BE(1, 76);
  lead.writeUInt16BE(5, 78);
  return lead;
};

/** The tag for a signature, by the algorithm of its key (RFC 4880, 9.1). */
const signatureTag = (signature: Uint8Array): number => {
  // A packet begins with its tag and length. In a signature of version 4 the algorithm is its third byte.
  const [first = 0] = signature;
  const isOld = (first & 0x40) === 0;
  const start = isOld ? 1 + 2 ** (first & 3) : (signature[1] ?? 0) < 192 ? 2 : 3;
  return signature[start + 2] === 1 ? 268 : 267;
};

export const rpmOf = async (
  parts: PackageParts,
  architecture: string,
  modifiedSeconds: number,
  sign?: (content: Uint8Array) => Uint8Array,
): Promise<Uint8Array> => {
  const { name, version, summary, description, license } = parts;
  const release = '1';
  const needs = needsOf(parts);
  const plainVersion = version.replace('-', '~');
  const files = parts.files.filter(({ path }) => !systemDirectories.has(path));
  const archive = cpio(files, modifiedSeconds);
  const payload = await promisify(gzip)(archive, { level });
  const header = headerOf(
    63,
    new Map<number, Value>([
      [100, texts(['C'])],
      [1000, text(name)],
      [1001, text(plainVersion)],
      [1002, text(release)],
      [1004, translated(summary)],
      [1005, translated(description)],
      [1006, int32(modifiedSeconds)],
      [1007, text('localhost')],
      [1014, text(license)],
      [1016, translated('Unspecified')],
      [1021, text('linux')],
      [1022, text(architecture)],
      [1044, text(`${name}-${plainVersion}-${release}.src.rpm`)],
      [1047, texts([name])],
      [1048, int32(...needs.map(([, flags]) => flags))],
      [1049, texts(needs.map(([needed]) => needed))],
      [1050, texts(needs.map(([, , least]) => least))],
      [1064, text('4.14.0')],
      [1112, int32(equal)],
      [1113, texts([`${plainVersion}-${release}`])],
      [1124, text('cpio')],
      [1125, text('gzip')],
      [1126, text(String(level))],
      [5092, texts([sha256(payload)])],
      [5093, int32(8)],
      ...fileValues(files, modifiedSeconds),
      ...scriptValues(parts),
    ]),
  );
  const signature = sign?.(header);
  const checks = headerOf(
    62,
    new Map<number, Value>([
      ...(signature === undefined ? [] : [[signatureTag(signature), bytes(signature)] as const]),
      [269, text(createHash('sha1').update(header).digest('hex'))],
      [273, text(sha256(header))],
      [1000, int32(header.length + payload.length)],
      [1004, bytes(createHash('md5').update(header).update(payload).digest())],
      [1007, int32(archive.length)],
    ]),
  );
  const gap = new Uint8Array((8 - (checks.length % 8)) % 8);
  return Buffer.concat([leadOf(`${name}-${plainVersion}-${release}`), checks, gap, header, payload]);
};
