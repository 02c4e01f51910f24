/** The script with `snapshot save`. As a part of `futures/script.ts`, its encryption library would slow every read and write. */
import { scriptRunner } from '../command/script-runner.ts';
import { addSnapshotSaveCommand } from './snapshot-save-command.ts';

export const run = scriptRunner({ names: ['snapshot'], load: async () => addSnapshotSaveCommand });
