import { resolve } from 'node:path';

/** The folder with a file for each module of a build. */
export const builtModules = (build: string): string => resolve(build, 'build');
