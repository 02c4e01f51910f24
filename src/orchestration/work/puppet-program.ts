/** Where the `puppet` program is, and how it prints errors. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';

/** Puppet's own packages install it here, which is not in the PATH of a service. */
const packagesBin = '/opt/puppetlabs/bin';

/** For Puppet and whatever it starts. */
export const puppetPath = (path = process.env['PATH']): string =>
  [path === undefined || path === '' ? '/usr/bin:/bin' : path, packagesBin].join(':');

/** `program`: a name or an absolute path. Running it would take a second. */
export const isPuppetInstalled = (program: string): boolean =>
  puppetPath()
    .split(':')
    .some((directory) => existsSync(resolve(directory, program)));

/** Each on one line. Puppet lists several reasons for an error on indented lines, behind a colon. */
export const puppetErrorsIn = (output: string): readonly string[] =>
  Array.from(output.matchAll(/^Error: (.+:(?:\n {2}.+)+|.+)/gm), ([, error = '']) =>
    error.trim().replace(/\n +/, ' ').replaceAll(/\n +/g, '; '),
  );
