/** What every page shows when it is out of date, or has no session. */
import type { JSX } from 'preact';
import { useConnections } from './context.ts';
import { CopyableCommand } from './action-dialog.tsx';
import { StatusIcon } from './signs.tsx';
import { Elapsed, Timestamp } from './texts.tsx';

/** Says that the page is out of date, since when, and why. */
export function OutOfDateNotice(): JSX.Element {
  const { outage, restartCommand } = useConnections();
  return (
    <div class="line-notice" role="status">
      {outage !== undefined && (
        <div class="line-cut">
          <StatusIcon sign="caution" />
          <p>
            <strong>
              <Since confirmedAtMs={outage.confirmedAtMs} />
            </strong>{' '}
            <span>{outage.problem ?? silentServerText(restartCommand)}</span>
          </p>
          {outage.problem === undefined && !!restartCommand && <CopyableCommand text={restartCommand} />}
        </div>
      )}
    </div>
  );
}

/** Only a local dashboard has a restart command. */
const silentServerText = (restartCommand: string | undefined): string =>
  restartCommand
    ? 'The dashboard process is not responding. If it has exited, restart it with:'
    : `The ${restartCommand === '' ? 'console' : 'server of this page'} is not responding. The page reconnects automatically.`;

/** The age is hidden from screen readers, which would repeat the whole notice every second. */
const Since = ({ confirmedAtMs }: { readonly confirmedAtMs: number | undefined }): JSX.Element =>
  confirmedAtMs === undefined ? (
    <>This page is out of date: nothing on it has been confirmed.</>
  ) : (
    <>
      This page is out of date since <Timestamp atMs={confirmedAtMs} />
      <span aria-hidden="true">
        {' '}
        (<Elapsed sinceMs={confirmedAtMs} /> ago)
      </span>
      .
    </>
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
