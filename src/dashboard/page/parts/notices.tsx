/** Page headings, and the notices for data that is loading, empty or incomplete. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { View } from '../../models/index.ts';
import { useContact } from './context.ts';
import type { Shown } from '../state/live.ts';
import { SignOf } from './signs.tsx';

interface HeadingProps {
  /** For the title of the window. */
  readonly title: string;
  readonly children: ComponentChildren;
}

/** False until the first page is there: a browser reads that one by itself. */
let hasFollowedLink = false;
addEventListener('hashchange', () => (hasFollowedLink = true));

/** The heading of a page. It takes the focus when somebody comes here by a link, so that a screen reader reads on from it. */
export function Heading({ title, children }: HeadingProps): JSX.Element {
  const element = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (hasFollowedLink) element.current?.focus({ preventScroll: true });
  }, []);
  const { contact } = useContact();
  const cluster = (contact.kind === 'open' && contact.clusterName) || 'Futurestore';
  useEffect(() => {
    document.title = `${title} – ${cluster}`;
  }, [title, cluster]);
  return (
    <h1 ref={element} tabIndex={-1}>
      {children}
    </h1>
  );
}

interface ShowingProps<SomeView extends View> {
  readonly shown: Shown<SomeView>;
  /** Of the page, until its view is there. */
  readonly title: string;
  readonly children: (view: SomeView) => ComponentChildren;
}

export function Showing<SomeView extends View>({
  shown,
  title,
  children,
}: ShowingProps<SomeView>): JSX.Element {
  if (shown.kind === 'view') return <>{children(shown.view)}</>;
  if (shown.kind === 'asked')
    return (
      <p class="asked" role="status">
        Loading…
      </p>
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

/** A page that says that nothing is wrong must also say where it could not look. */
export const Unseen = ({ reasons }: { readonly reasons: readonly string[] }): JSX.Element | null =>
  reasons.length === 0 ? null : (
    <section class="unseen" aria-label="Some information is unavailable">
      <SignOf sign="caution" />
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
