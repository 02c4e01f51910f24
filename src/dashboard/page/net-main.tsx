/** The entry point for `futurestore net simulate --browser`: the token game for one net. */
import { render } from 'preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { PageContext, useConnections, type PageServices } from './parts/context.ts';
import { OutOfDateNotice, Refused } from './parts/frame.tsx';
import { authenticate } from './state/authenticate.ts';
import { NetGamePage } from './views/net-game.tsx';

const live = authenticate();

function Game(): JSX.Element {
  const { serverConnection } = useConnections();
  if (serverConnection.kind === 'refused')
    return <Refused reason={serverConnection.reason} advice={serverConnection.advice} />;
  return (
    <>
      <OutOfDateNotice />
      <main id="main" tabIndex={-1}>
        <NetGamePage />
      </main>
    </>
  );
}

function Root(): JSX.Element {
  // The game has no actions to confirm, so opening the dialog does nothing.
  const page = useMemo<PageServices>(() => ({ live, openActionDialog: () => undefined }), []);
  const getPage = useMemo(() => () => page, [page]);
  return (
    <PageContext.Provider value={getPage}>
      <Game />
    </PageContext.Provider>
  );
}

render(<Root />, document.body);
