/** Compares tables in the docs with rows made from the code. `npx vitest run FILE --update` rewrites them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';

type Row = readonly string[];

const lineOf = (row: Row): string => `| ${row.join(' | ')} |\n`;

/** `tables` has the rows of the first table in each section, by the section's heading. The rest of the page is written by hand. */
export const expectTables = async (
  file: string,
  header: Row,
  tables: Readonly<Record<string, readonly Row[]>>,
): Promise<void> => {
  const path = join(import.meta.dirname, '..', '..', file);
  const sections = readFileSync(path, 'utf8').split(/^(?=## )/m);
  const table = /(?:^\|.*\n)+/m;
  for (const [heading, rows] of Object.entries(tables)) {
    const at = sections.findIndex((section) => section.startsWith(`## ${heading}\n`));
    const section = sections[at] ?? '';
    if (!table.test(section)) throw new Error(`${file} has no table under the heading "${heading}"`);
    sections[at] = section.replace(table, () =>
      [header, header.map(() => '---'), ...rows].map(lineOf).join(''),
    );
  }
  await expect(sections.join(''), `${file} is outdated: run this test with --update`).toMatchFileSnapshot(
    path,
  );
};
