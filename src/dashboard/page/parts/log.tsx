/** Printed lines with their numbers and colours, and the matches of a search. */
import type { JSX } from 'preact';
import { useCallback, useLayoutEffect, useRef } from 'preact/hooks';
import type { PrintedLine } from '../../models/index.ts';
import { hasMatch, markedParts } from '../state/log-search.ts';
import { MemoizedRow } from './long-list.tsx';

interface LogProps {
  readonly lines: readonly PrintedLine[];
  readonly isNumbered: boolean;
  readonly label: string;
  readonly pattern: RegExp | undefined;
}

/** The number is drawn by CSS, so that copying the text omits it. */
const drawLine = (line: PrintedLine, isNumbered: boolean, pattern: RegExp | undefined): JSX.Element => (
  <span
    class={hasMatch(line, pattern) ? 'log-line found' : 'log-line'}
    data-number={isNumbered ? line.id + 1 : undefined}
  >
    <bdi>
      {markedParts(line, pattern).map(({ text, style, isMatch }, index) => {
        if (isMatch) return <mark key={index}>{text}</mark>;
        return style === '' ? (
          text
        ) : (
          <span key={index} class={style}>
            {text}
          </span>
        );
      })}
      {line.text === '' && <br />}
    </bdi>
  </span>
);

/** Scrolls along with new lines, unless the user has scrolled up. A search scrolls to its first match. */
export function Log({ lines, isNumbered, label, pattern }: LogProps): JSX.Element {
  const element = useRef<HTMLPreElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    const { current } = element;
    if (current !== null && isAtEnd.current && pattern === undefined)
      current.scrollTop = current.scrollHeight;
  }, [lines]);
  // The first match may arrive after the search has started.
  const isFound = lines.some((line) => hasMatch(line, pattern));
  useLayoutEffect(() => {
    const first = element.current?.querySelector('mark');
    if (first) element.current?.scrollTo(0, first.offsetTop - 2 * first.offsetHeight);
  }, [pattern, isFound]);
  const draw = useCallback((line: PrintedLine) => drawLine(line, isNumbered, pattern), [isNumbered, pattern]);
  return (
    <pre
      ref={element}
      class="log"
      tabIndex={0}
      role="region"
      aria-label={label}
      onScroll={({ currentTarget: { scrollTop, clientHeight, scrollHeight } }) => {
        isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 2;
      }}
    >
      {lines.map((line) => (
        <MemoizedRow key={line.id} row={line} draw={draw} />
      ))}
    </pre>
  );
}
