/** Finds public Puppet modules on this machine. The repository contains none. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';

/** Debian's packages are some years behind the modules' current releases. */
export type Edition = 'Debian' | 'current';

const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache');
const directories: Readonly<Record<Edition, readonly string[]>> = {
  Debian: [
    '/usr/share/puppet/modules',
    '/usr/share/puppet/vendor_modules',
    // .ci/programs unpacks packages there.
    join(cache, 'futurestore', 'puppet-modules'),
  ],
  current: [resolve(process.env['PUPPET_MODULES'] ?? join('..', 'shared', 'puppet-modules'))],
};

export interface PublicModules {
  /** Directories by module name. */
  readonly found: ReadonlyMap<string, string>;
  /** Which modules are missing, and how to get them. */
  readonly missing: string | undefined;
}

export const publicModules = (edition: Edition, names: readonly string[]): PublicModules => {
  const found = new Map<string, string>();
  for (const name of names) {
    // Puppet's core types come with Puppet.
    const places = directories[name.endsWith('_core') ? 'Debian' : edition];
    const directory = places.map((place) => join(place, name)).find((path) => existsSync(path));
    if (directory !== undefined) found.set(name, directory);
  }
  const absent = names.filter((name) => !found.has(name));
  if (absent.length === 0) return { found, missing: undefined };
  const packages = absent.map((name) => `puppet-module-puppetlabs-${name.replace('_', '-')}`);
  const missing =
    edition === 'Debian' || absent.every((name) => name.endsWith('_core'))
      ? `the Debian packages ${packages.join(', ')}`
      : `current releases of the Puppet modules ${absent.join(', ')} (set PUPPET_MODULES to their directory)`;
  return { found, missing };
};
