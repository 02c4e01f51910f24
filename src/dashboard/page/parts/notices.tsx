/** Page headings, and the notices for data that is loading, empty or incomplete. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { View } from '../../models/index.ts';
import { useConnections, useIsOutOfDate } from './context.ts';
import type { TopicState } from '../state/live.ts';
import { StatusIcon } from './signs.tsx';

interface HeadingProps {
  /** For the title of the window. */
  readonly title: string;
  readonly children: ComponentChildren;
}

/** False on the first page, which a screen reader announces without help. */
let hasFollowedLink = false;
addEventListener('hashchange', () => (hasFollowedLink = true));

/** A page's heading. It takes the focus after navigation, so that a screen reader continues from it. */
export function Heading({ title, children }: HeadingProps): JSX.Element {
  const element = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (hasFollowedLink) element.current?.focus({ preventScroll: true });
  }, []);
  const { serverConnection } = useConnections();
  const cluster = (serverConnection.kind === 'open' && serverConnection.clusterName) || 'Futurestore';
  useEffect(() => {
    document.title = `${title} – ${cluster}`;
  }, [title, cluster]);
  return (
    <h1 ref={element} tabIndex={-1}>
      {children}
    </h1>
  );
}

export const Loading = (): JSX.Element => (
  <p class="asked" role="status">
    {useIsOutOfDate() ? 'This will load when the servers answer again.' : 'Loading…'}
  </p>
);

interface WhenLoadedProps<SomeView extends View> {
  readonly shown: TopicState<SomeView>;
  /** The page's title if its view cannot be shown. */
  readonly title: string;
  readonly children: (view: SomeView) => ComponentChildren;
}

export function WhenLoaded<SomeView extends View>({
  shown,
  title,
  children,
}: WhenLoadedProps<SomeView>): JSX.Element {
  const isOutOfDate = useIsOutOfDate();
  if (shown.kind === 'view') return <>{children(shown.view)}</>;
  if (shown.kind === 'asked')
    return (
      <>
        {isOutOfDate && <Heading title={title}>{title}</Heading>}
        <Loading />
      </>
    );
  return (
    <>
      <Heading title={title}>{title}</Heading>
      <Empty title="This page cannot be shown">
        <p>{shown.reason}</p>
      </Empty>
    </>
  );
}

interface EmptyProps {
  readonly title: string;
  readonly children?: ComponentChildren;
}

export const Empty = ({ title, children }: EmptyProps): JSX.Element => (
  <div class="empty">
    <p class="empty-title">{title}</p>
    {children}
  </div>
);

/** Lists the data that could not be read, so that its absence is not mistaken for health. In an outage, the frame names the one cause. */
export const MissingDataNotice = ({
  reasons,
}: {
  readonly reasons: readonly string[];
}): JSX.Element | null =>
  useIsOutOfDate() || reasons.length === 0 ? null : (
    <section class="unseen" aria-label="Some information is unavailable">
      <StatusIcon sign="caution" />
      <div>
        <p>Some information is unavailable:</p>
        <ul>
          {reasons.map((reason) => (
            <li key={reason}>{reason}</li>
          ))}
        </ul>
      </div>
    </section>
  );
