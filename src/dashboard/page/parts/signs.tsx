/** Status icons. Each has a distinct shape and a label, so that status never depends on colour alone. */
import type { ComponentChildren, JSX } from 'preact';
import { statusText, type StatusTone } from '../../models/index.ts';
import { useIsOutOfDate } from './context.ts';

/** The kind of icon. `caution` means that nothing has failed yet, but something needs attention. */
export type IconKind = StatusTone | 'caution';

const shapes: Readonly<Record<IconKind, JSX.Element>> = {
  good: (
    <>
      <circle cx="8" cy="8" r="7" class="fill" />
      <path d="m4.8 8.3 2.2 2.2 4.2-4.6" class="cut" />
    </>
  ),
  busy: (
    <>
      <circle cx="8" cy="8" r="6" class="line faint" />
      <path d="M8 2a6 6 0 0 1 6 6" class="line turning" />
    </>
  ),
  waiting: (
    <>
      <circle cx="8" cy="8" r="6" class="line" />
      <path d="M8 4.8V8l2.2 1.6" class="line" />
    </>
  ),
  approval: (
    <>
      <circle cx="8" cy="8" r="7" class="fill" />
      <path d="M6.2 5.3v5.4m3.6-5.4v5.4" class="cut" />
    </>
  ),
  bad: (
    <>
      <path d="M5 1h6l4 4v6l-4 4H5l-4-4V5z" class="fill" />
      <path d="m5.5 5.5 5 5m0-5-5 5" class="cut" />
    </>
  ),
  caution: (
    <>
      <path d="M8 1.2 15.4 14.4H.6z" class="fill" />
      <path d="M8 5.8v4m0 2v.3" class="cut" />
    </>
  ),
  off: <path d="M3.5 8h9" class="line" />,
};

/** A page that is out of date cannot tell that something is healthy or in progress. */
const useKnownSign = (sign: IconKind): IconKind =>
  useIsOutOfDate() && (sign === 'good' || sign === 'busy') ? 'off' : sign;

export function StatusIcon({ sign }: { readonly sign: IconKind }): JSX.Element {
  const knownSign = useKnownSign(sign);
  return (
    <svg class={`sign ${knownSign}`} viewBox="0 0 16 16" aria-hidden="true">
      {shapes[knownSign]}
    </svg>
  );
}

/** Follows a label that describes a present state. */
export const LastKnown = (): JSX.Element => <>{useIsOutOfDate() && ' (last known)'}</>;

/** An icon with its label. */
export function Status({
  sign,
  children,
}: {
  readonly sign: IconKind;
  readonly children: ComponentChildren;
}): JSX.Element {
  const knownSign = useKnownSign(sign);
  return (
    <span class={`status ${knownSign}`}>
      <StatusIcon sign={knownSign} />
      <bdi>
        {typeof children === 'string' ? statusText(children) : children}
        {knownSign !== sign && <LastKnown />}
      </bdi>
    </span>
  );
}
