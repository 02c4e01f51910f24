/** Keeps a console's history current. The local dashboard has none. */
import { join } from 'node:path';
import type { RunArchive } from '../../dashboard/index.ts';
import { waitBriefly, type Host, type StartPart } from '../part.ts';
import type { ConsoleSettings } from '../settings.ts';
import type { History } from './history.ts';
import type { HistoryReader } from './visibility.ts';

const opened = new WeakMap<ConsoleSettings, Promise<History>>();

/** Opens the history on first use. All parts of a console share one instance. */
export const historyOf = (host: Host): Promise<History | undefined> => {
  if (host.kind === 'local') return Promise.resolve(undefined);
  const { settings } = host;
  // Imported on demand, so that the local dashboard does not load LevelDB.
  const history =
    opened.get(settings) ??
    import('./history.ts').then(({ History }) =>
      History.open(join(settings.data, 'history'), settings.history.retain_days, host.logger),
    );
  opened.set(settings, history);
  return history;
};

/** The history for one person's pages. `readerOf` returns that person's current permissions. */
export const runArchive = (
  settings: ConsoleSettings,
  readerOf: () => Promise<HistoryReader>,
): RunArchive => ({
  run: async (plan, run) => (await opened.get(settings))?.run(await readerOf(), plan, run),
  output: async (entry, node) =>
    (await opened.get(settings))?.printedOutput(await readerOf(), entry, node) ?? { outputs: [] },
});

export const startHistory: StartPart = async (host) => {
  const history = await historyOf(host);
  if (history === undefined || host.kind === 'local') return {};
  const { own, logger, signal, settings } = host;
  const archiving = history.archive({
    client: () => own.client,
    output: settings.history.output,
    logger,
    signal,
  });
  return {
    problem: () => (history.isDamaged ? "the history is damaged: see the console's log" : undefined),
    close: async () => {
      opened.delete(settings);
      await waitBriefly(archiving);
      await history.close();
    },
  };
};
