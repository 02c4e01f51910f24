/** Inline elements: names, keys, times and links. User-supplied names never change the direction of the surrounding text. */
import type { ComponentChildren, JSX } from 'preact';
import type { NameSample, Topic } from '../../models/index.ts';
import { addressOf, type Route } from '../state/address.ts';
import { spanText } from '../state/spans.ts';
import { timestampText } from '../state/timestamps.ts';
import { useMayUse, useTimedText } from './context.ts';

/** A key may be broken after each of its slashes, and is copied without the breaks. */
export const Key = ({ text }: { readonly text: string }): JSX.Element => (
  <bdi class="key">
    {text.split('/').flatMap((part, index) => (index === 0 ? [part] : ['/', <wbr key={index} />, part]))}
  </bdi>
);

interface PageLinkProps {
  readonly to: Route | Topic;
  readonly class?: string;
  readonly children: ComponentChildren;
}

/** A link to another page of the dashboard. */
export const PageLink = ({ to, class: name, children }: PageLinkProps): JSX.Element => (
  <a href={addressOf(to)} class={name}>
    {children}
  </a>
);

/** Plain text for a viewer who may not see nodes. */
export const NodeLink = ({ node }: { readonly node: string }): JSX.Element =>
  useMayUse('nodes') ? (
    <PageLink to={{ kind: 'node', node }}>
      <bdi>{node}</bdi>
    </PageLink>
  ) : (
    <bdi>{node}</bdi>
  );

export const FutureLink = ({ futureKey }: { readonly futureKey: string }): JSX.Element => (
  <PageLink to={{ kind: 'future', key: futureKey }}>
    <Key text={futureKey} />
  </PageLink>
);

const fullTime = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

interface TimestampProps {
  readonly atMs: number;
  /** The reference time, which decides whether the day and the year are shown. Default: now. */
  readonly besideMs?: number;
}

export const Timestamp = ({ atMs, besideMs }: TimestampProps): JSX.Element => (
  <time dateTime={new Date(atMs).toISOString()} title={fullTime.format(atMs)}>
    {useTimedText((nowMs) => timestampText(atMs, besideMs ?? nowMs))}
  </time>
);

/** '14 min' */
export const Duration = ({ ms }: { readonly ms: number }): JSX.Element => <>{spanText(ms)}</>;

/** The time since `sinceMs`, such as '3 min'. A tooltip shows the exact time. */
export const Elapsed = ({ sinceMs }: { readonly sinceMs: number }): JSX.Element => {
  const text = useTimedText((nowMs) => spanText(nowMs - sinceMs));
  return (
    <time dateTime={new Date(sinceMs).toISOString()} title={fullTime.format(sinceMs)}>
      {text}
    </time>
  );
};

/** '3 min ago' */
export const Ago = ({ atMs }: { readonly atMs: number }): JSX.Element => (
  <>
    <Elapsed sinceMs={atMs} /> ago
  </>
);

/** One entry of a `dl`. */
export const Fact = ({
  name,
  children,
}: {
  readonly name: string;
  readonly children: ComponentChildren;
}): JSX.Element => (
  <div>
    <dt>{name}</dt>
    <dd>{children}</dd>
  </div>
);

/** How much time is left: '3 min', or 'none'. */
export const TimeLeft = ({ untilMs }: { readonly untilMs: number }): JSX.Element => (
  <time dateTime={new Date(untilMs).toISOString()} title={fullTime.format(untilMs)}>
    {useTimedText((nowMs) => (untilMs <= nowMs ? 'none' : spanText(untilMs - nowMs)))}
  </time>
);

/** A moment in the future: 'in 3 min', or 'now'. */
export const Until = ({ atMs }: { readonly atMs: number }): JSX.Element => {
  const text = useTimedText((nowMs) => (atMs <= nowMs ? 'now' : `in ${spanText(atMs - nowMs)}`));
  return (
    <time dateTime={new Date(atMs).toISOString()} title={fullTime.format(atMs)}>
      {text}
    </time>
  );
};

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${count.toLocaleString('en')} ${count === 1 ? one : many}`;

const list = new Intl.ListFormat('en-GB');

/** 'a, b and c' */
export const listText = (parts: readonly string[]): string => list.format(parts);

/** 'web1, web2 and 498 more' */
export const NameList = ({ names: { total, first } }: { readonly names: NameSample }): JSX.Element => {
  const rest = total - first.length;
  return (
    <>
      {first.map((name, index) => (
        <>
          {index > 0 && (rest === 0 && index === first.length - 1 ? ' and ' : ', ')}
          <bdi>{name}</bdi>
        </>
      ))}
      {rest > 0 && (first.length === 0 ? plural(rest, 'node') : ` and ${rest.toLocaleString('en')} more`)}
    </>
  );
};
