/** Where the `puppet` program is, and how it prints errors. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';

/** Puppet's own packages install it here, which is not in the PATH of a service. */
const packagesBin = '/opt/puppetlabs/bin';

/** The PATH for Puppet and its child processes. */
export const puppetPath = (path = process.env['PATH']): string =>
  [path === undefined || path === '' ? '/usr/bin:/bin' : path, packagesBin].join(':');

/** `program` is a name or an absolute path. Only checks that the file exists, since running Puppet takes a second. */
export const isPuppetInstalled = (program: string): boolean =>
  puppetPath()
    .split(':')
    .some((directory) => existsSync(resolve(directory, program)));

/** Captures the text after 'Error: ': either a line that ends in a colon together with its indented lines, or a single line. */
const errorPattern = /^Error: (.+:(?:\n {2}.+)+|.+)/gm;

/** 'Failed:\n  one\n  two' becomes 'Failed: one; two'. */
const asOneLine = (error: string): string => error.trim().replace(/\n +/, ' ').replaceAll(/\n +/g, '; ');

/** Extracts the errors, one line each. */
export const puppetErrorsIn = (output: string): readonly string[] =>
  Array.from(output.matchAll(errorPattern), ([, error = '']) => asOneLine(error));
