// Lists the code of others that is in the program: as licence texts, and as a CycloneDX SBOM for scanners, which
// cannot see into a bundle.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from './files.mjs';

/** @import { OutputFile } from './files.mjs' */
/** @typedef {{ name: string, version: string, license: string, dependencies?: Record<string, string> }} Manifest */
/** @typedef {{ name: string, version: string, license: string, purl: string, cpe?: string }} Component */

/** Shipped as packages beside the bundle, with their dependencies: see `own-package.ts`. */
const unbundled = ['classic-level', 'preact'];

/** The published files of these packages are bundles themselves, and contain their dependencies. */
const prebundled = new Set(['@dagrejs/dagre']);

/**
 * What is compiled into a package's native parts. Check the versions with each new version of that package.
 * @type {Record<string, { name: string, version: string, licenceFile: string }[]>}
 */
const nativeLibraries = {
  'classic-level@3.0.0': [
    { name: 'leveldb', version: '1.20', licenceFile: 'deps/leveldb/leveldb-1.20/LICENSE' },
    // The sources are those of 1.1.7. The configuration headers beside them still say 1.1.4.
    { name: 'snappy', version: '1.1.7', licenceFile: 'deps/snappy/snappy/COPYING' },
  ],
};

const iscTerms = `Permission to use, copy, modify, and/or distribute this software for any purpose with or without fee is
hereby granted, provided that the above copyright notice and this permission notice appear in all copies.

THE SOFTWARE IS PROVIDED "AS IS" AND THE AUTHOR DISCLAIMS ALL WARRANTIES WITH REGARD TO THIS SOFTWARE
INCLUDING ALL IMPLIED WARRANTIES OF MERCHANTABILITY AND FITNESS. IN NO EVENT SHALL THE AUTHOR BE LIABLE FOR
ANY SPECIAL, DIRECT, INDIRECT, OR CONSEQUENTIAL DAMAGES OR ANY DAMAGES WHATSOEVER RESULTING FROM LOSS OF USE,
DATA OR PROFITS, WHETHER IN AN ACTION OF CONTRACT, NEGLIGENCE OR OTHER TORTIOUS ACTION, ARISING OUT OF OR IN
CONNECTION WITH THE USE OR PERFORMANCE OF THIS SOFTWARE.`;

/**
 * For packages that name a licence and are published without its text.
 * @type {Record<string, string>}
 */
const missingLicences = {
  saxes: `The ISC License

Copyright (c) Contributors
Copyright (c) Isaac Z. Schlueter and Contributors (sax, from which saxes was forked)

${iscTerms}`,
};

/** @type {(directory: string) => Manifest} */
const manifestIn = (directory) => JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));

/**
 * Where Node.js finds a package that a file in the directory imports.
 * @type {(name: string, directory: string) => string}
 */
const findPackage = (name, directory) => {
  const found = join(directory, 'node_modules', name);
  if (existsSync(found)) return found;
  if (dirname(directory) === directory) throw new Error(`${name} is not installed: run npm install`);
  return findPackage(name, dirname(directory));
};

/** @type {(directory: string) => string[]} */
const withDependencies = (directory) => [
  directory,
  ...Object.keys(manifestIn(directory).dependencies ?? {}).flatMap((name) =>
    withDependencies(findPackage(name, directory)),
  ),
];

/** @type {(directory: string, name: string) => string} */
const licenceTextIn = (directory, name) => {
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
  const texts = files.map((file) => readFileSync(join(directory, file), 'utf8').trim());
  const text = texts.length > 0 ? texts.join('\n\n') : missingLicences[name];
  if (text === undefined)
    throw new Error(`${name} has no licence file: add its text to scripts/third-party.mjs`);
  return text;
};

/** @type {(directory: string) => (Component & { text: string })[]} */
const librariesIn = (directory) => {
  const { name, version, license } = manifestIn(directory);
  const native = nativeLibraries[`${name}@${version}`];
  if (native === undefined && existsSync(join(directory, 'binding.gyp')))
    throw new Error(`${name} ${version} has native parts: list their libraries in scripts/third-party.mjs`);
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return [
    { name, version, license, purl, text: licenceTextIn(directory, name) },
    ...(native ?? []).map(({ licenceFile, ...library }) => ({
      ...library,
      license: 'BSD-3-Clause',
      purl: `pkg:github/google/${library.name}@${library.version}`,
      cpe: `cpe:2.3:a:google:${library.name}:${library.version}:*:*:*:*:*:*:*`,
      text: readFileSync(join(directory, licenceFile), 'utf8').trim(),
    })),
  ];
};

/** @type {(type: string, component: Component) => object} */
const componentOf = (type, { name, version, license, purl, cpe }) => ({
  type,
  'bom-ref': purl,
  name,
  version,
  licenses: [license.includes(' ') ? { expression: license } : { license: { id: license } }],
  cpe,
  purl,
});

/**
 * @param {readonly string[]} moduleIds The paths of all bundled modules.
 * @param {readonly string[]} beside The packages that are shipped beside the bundle.
 */
const librariesOf = (moduleIds, beside) => {
  const bundled = new Set(moduleIds.flatMap((id) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []));
  const directories = [
    ...[...bundled].flatMap((directory) =>
      prebundled.has(manifestIn(directory).name) ? withDependencies(directory) : [directory],
    ),
    ...beside.flatMap((name) => withDependencies(findPackage(name, root))),
  ];
  const byPurl = new Map(directories.flatMap(librariesIn).map((library) => [library.purl, library]));
  return [...byPurl.values()].sort((one, other) => (one.purl < other.purl ? -1 : 1));
};

/** @type {(moduleIds: readonly string[], beside?: readonly string[]) => OutputFile} */
export const licenceFile = (moduleIds, beside = []) => {
  const texts = librariesOf(moduleIds, beside).map(
    ({ name, version, license, text }) => `${name} ${version} (${license})\n\n${text}\n`,
  );
  return ['dist/third-party-licences.txt', texts.join(`\n${'-'.repeat(80)}\n\n`)];
};

/** @type {(moduleIds: readonly string[]) => OutputFile[]} */
export const thirdPartyFiles = (moduleIds) => {
  const own = manifestIn(root);
  // build.mjs completes it with the build's version.
  const sbom = {
    metadata: {
      component: componentOf('application', { ...own, purl: `pkg:generic/${own.name}@${own.version}` }),
    },
    components: librariesOf(moduleIds, unbundled).map((library) => componentOf('library', library)),
  };
  return [licenceFile(moduleIds, unbundled), ['build/sbom.json', JSON.stringify(sbom)]];
};
