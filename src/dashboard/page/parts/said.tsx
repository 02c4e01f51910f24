import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';

/** A screen reader hears a text that changes at most this often. */
const quietMs = 10_000;

/** Announces changes on the page to screen readers. */
export function Said({ text }: { readonly text: string | undefined }): JSX.Element {
  const [said, setSaid] = useState<string | undefined>(undefined);
  const saidAt = useRef(-Infinity);
  useEffect(() => {
    if (text === undefined) return undefined;
    const timer = setTimeout(
      () => {
        saidAt.current = performance.now();
        setSaid(text);
      },
      Math.max(0, saidAt.current + quietMs - performance.now()),
    );
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <span class="unseen-text" role="status">
      {said}
    </span>
  );
}
