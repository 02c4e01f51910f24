/**
 * The notices about the page's two connections: to its own server (`away` if lost), and from that server to the cluster (`cut` if lost).
 */
import type { JSX } from 'preact';
import { useConnections } from './context.ts';
import { CopyableCommand } from './action-dialog.tsx';
import { StatusIcon } from './signs.tsx';
import { Elapsed } from './texts.tsx';

/** Warns that the page is out of date after a connection is lost. */
export function ConnectionNotice(): JSX.Element {
  const { serverConnection, clusterConnection, restartCommand } = useConnections();
  let notice: JSX.Element | undefined;
  if (serverConnection.kind === 'away') notice = serverLostNotice(serverConnection.sinceMs, restartCommand);
  else if (clusterConnection.kind === 'cut')
    notice = clusterLostNotice(clusterConnection.sinceMs, clusterConnection.reason);
  return (
    <div class="line-notice" role="status">
      {notice}
    </div>
  );
}

const serverLostNotice = (sinceMs: number, restartCommand: string): JSX.Element => {
  // Only a local dashboard has a restart command.
  const isConsole = restartCommand === '';
  return (
    <div class="line-cut">
      <StatusIcon sign="caution" />
      <p>
        The {isConsole ? 'console' : 'dashboard process'} is not responding, so this page is out of date{' '}
        <LastUpdated sinceMs={sinceMs} />.{' '}
        {isConsole ? 'The page reconnects automatically.' : 'If the process has exited, restart it with:'}
      </p>
      {!isConsole && <CopyableCommand text={restartCommand} />}
    </div>
  );
};

const clusterLostNotice = (sinceMs: number, reason: string): JSX.Element => (
  <div class="line-cut">
    <StatusIcon sign="caution" />
    <p>
      The connection to the cluster is lost, so this page is out of date <LastUpdated sinceMs={sinceMs} />.{' '}
      <span>{reason}</span>
    </p>
  </div>
);

/** Hidden from screen readers, which would repeat the whole notice every second. */
const LastUpdated = ({ sinceMs }: { readonly sinceMs: number }): JSX.Element => (
  <span aria-hidden="true">
    (last updated <Elapsed sinceMs={sinceMs} /> ago)
  </span>
);

/** Replaces the page in a browser without a valid session. */
export const Refused = ({
  reason,
  advice,
  login,
}: {
  readonly reason: string;
  readonly advice: string;
  /** A console's login page. A local dashboard has none, because it admits browsers by one-time links. */
  readonly login?: string;
}): JSX.Element => (
  <main class="refused">
    <h1>{login === undefined ? 'This page needs a new link' : 'Log in'}</h1>
    <p>{reason}</p>
    <p>{advice}</p>
    {login === undefined && (
      <p>Once you open the new link in another tab, this tab reconnects automatically.</p>
    )}
  </main>
);
