/** The page's static files. The local server serves only these, by their exact names. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface Asset {
  readonly type: string;
  readonly content: Buffer;
}

const contentTypes: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/** Where the build puts the page: beside this file's folder. */
const builtFiles = fileURLToPath(new URL('..', import.meta.url));

const { resolve: resolvePackage } = createRequire(import.meta.url);

/** Packages that the page imports. Each is a single file, and imports only packages from this list. */
const packages = ['preact', 'preact/hooks', 'preact/jsx-runtime'] as const;

const packageUrl = (name: string): string => `/packages/${name}.js`;

/** Matches `from 'preact'` or `import "preact"`, but no path that starts with `.` or `/`. Groups: keyword, quote, package name. */
const importedPackage = /(\bfrom\s*|\bimport\s*)(["'])([^"'./][^"']*)\2/g;

/** Replaces package names with URLs. An import map would need an inline script, which the page's security policy forbids. */
const rewritePackageImports = (code: string): string =>
  code.replace(importedPackage, (whole: string, keyword: string, quote: string, name: string) =>
    packages.some((known) => known === name) ? `${keyword}${quote}${packageUrl(name)}${quote}` : whole,
  );

/** Gives the path one leading slash, and forward slashes: `page\app.js` becomes `/page/app.js`. */
const urlPathOf = (relativePath: string): string =>
  relativePath.replace(/^[\\/]*/, '/').replaceAll('\\', '/');

/** Reads the built files in `directory`/page, keyed by URL path. `indexFile` is served at `/`. */
export const readAssets = (directory = builtFiles, indexFile = 'page.html'): ReadonlyMap<string, Asset> => {
  const assets = new Map<string, Asset>();
  const add = (urlPath: string, file: string, extension = extname(file)): void => {
    const type = contentTypes[extension];
    if (type === undefined) return;
    const bytes = readFileSync(file);
    const content = extension === '.js' ? Buffer.from(rewritePackageImports(bytes.toString())) : bytes;
    assets.set(urlPath, { type, content });
  };
  for (const entry of readdirSync(join(directory, 'page'), { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    if (entry.isFile()) add(urlPathOf(file.slice(directory.length)), file);
  }
  for (const name of packages) add(packageUrl(name), resolvePackage(name), '.js');
  const page = assets.get(`/page/${indexFile}`);
  if (page === undefined)
    throw new Error(`the dashboard's page is missing from ${directory}: run npm run build`);
  assets.set('/', { ...page, content: withPreloads(page.content) });
  return assets;
};

/** Adds preload links. Without them, a browser requests a package only after parsing the module that imports it. */
const withPreloads = (page: Buffer): Buffer => {
  const links = packages.map((name) => `<link rel="modulepreload" href="${packageUrl(name)}" />`);
  return Buffer.from(page.toString().replace('</head>', `${links.join('')}</head>`));
};

export const sendAsset = (response: ServerResponse, { type, content }: Asset): void => {
  response.writeHead(200, { 'Content-Type': type, 'Content-Length': String(content.length) });
  response.end(content);
};

/** A hash of all files. */
export const versionOf = (assets: ReadonlyMap<string, Asset>): string => {
  const hash = createHash('sha256');
  for (const [urlPath, { content }] of assets) hash.update(urlPath).update(content);
  return hash.digest('hex').slice(0, 12);
};
