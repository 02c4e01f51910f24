/** Avoids faults of LevelDB that concern each of our databases: those of servers, relays and consoles. */
export { fileProblem, findUnusableFile, type FileProblem } from './unusable-files.ts';
export { withoutSnapshot } from './without-snapshot.ts';
