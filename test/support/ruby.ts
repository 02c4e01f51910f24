import { join } from 'node:path';

/** Variables that make Puppet start faster. `root` is where that Puppet finds this repository. */
export const fasterRuby = (root: string): { readonly RUBYLIB: string; readonly RUBYOPT: string } => ({
  RUBYLIB: join(root, 'test', 'support', 'ruby'),
  RUBYOPT: '-rwith_compiled_code -rwith_kept_index',
});
