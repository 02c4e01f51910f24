import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Long text, truncated after three lines. A button shows the rest. */
export function LongText({ text }: { readonly text: string }): JSX.Element {
  const element = useRef<HTMLParagraphElement>(null);
  const [isCut, setIsCut] = useState(false);
  const [isWhole, setIsWhole] = useState(false);
  useLayoutEffect(() => {
    const { current } = element;
    if (current !== null && !isWhole) setIsCut(current.scrollHeight > current.clientHeight + 1);
  }, [text, isWhole]);
  return (
    <div class="long-text">
      <p ref={element} dir="auto" class={isWhole ? undefined : 'cut'}>
        {text}
      </p>
      {isCut && (
        <button type="button" class="quiet" aria-expanded={isWhole} onClick={() => setIsWhole(!isWhole)}>
          {isWhole ? 'Show less' : 'Show all'}
        </button>
      )}
    </div>
  );
}
