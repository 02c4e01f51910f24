/** Loads the modules that are measured, from this build or from one in another folder. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as sealed from '../../src/client/sealed/index.ts';
import type * as protocol from '../../src/protocol/index.ts';
import type * as raft from '../../src/store/raft/index.ts';
import type * as scopes from '../../src/protocol/scopes/index.ts';
import type * as store from '../../src/store/state/index.ts';

export interface Modules {
  readonly protocol: typeof protocol;
  readonly raft: typeof raft;
  readonly scopes: typeof scopes;
  readonly sealed: typeof sealed;
  readonly store: typeof store;
}

/** `directory` has a file for each module of the build. */
export const modulesOf = async (directory: string): Promise<Modules> => {
  const load = async (...path: string[]): Promise<unknown> =>
    await import(pathToFileURL(join(directory, ...path)).href);
  return {
    protocol: (await load('protocol', 'index.js')) as Modules['protocol'],
    raft: (await load('store', 'raft', 'index.js')) as Modules['raft'],
    scopes: (await load('protocol', 'scopes', 'index.js')) as Modules['scopes'],
    sealed: (await load('client', 'sealed', 'index.js')) as Modules['sealed'],
    store: (await load('store', 'state', 'index.js')) as Modules['store'],
  };
};
