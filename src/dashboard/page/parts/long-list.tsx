/** A virtualized list. Only the rows near the viewport are requested and rendered. */
import { Component } from 'preact';
import type { ComponentChild, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Rows, Window } from '../../models/index.ts';
import { RowHeights, windowAround } from '../state/row-heights.ts';

interface Identified {
  readonly id: string | number;
}

interface LongListProps<Row extends Identified> {
  readonly list: Rows<Row>;
  /** For those who can't see what the list is about. */
  readonly label: string;
  /** About how high a row is, in pixels. */
  readonly guess: number;
  /** Asks for other rows. */
  readonly look: (window: Window) => void;
  /** The same function each time. Otherwise all rows are drawn with each change. */
  readonly draw: (row: Row) => ComponentChild;
}

/** Draws a row again only if it has changed. */
class UnchangedRow<Row> extends Component<{
  readonly row: Row;
  readonly draw: (row: Row) => ComponentChild;
}> {
  override shouldComponentUpdate(next: Readonly<{ row: Row; draw: (row: Row) => ComponentChild }>): boolean {
    return next.row !== this.props.row || next.draw !== this.props.draw;
  }

  override render(): ComponentChild {
    return this.props.draw(this.props.row);
  }
}

export function LongList<Row extends Identified>({
  list,
  label,
  guess,
  look,
  draw,
}: LongListProps<Row>): JSX.Element {
  const element = useRef<HTMLUListElement>(null);
  const heights = useRef(new RowHeights(guess)).current;
  const [, setLearned] = useState(0);
  const { total, from, rows } = list;

  useLayoutEffect(() => {
    const drawn = element.current?.querySelectorAll<HTMLElement>(':scope > .row') ?? [];
    let isNew = false;
    drawn.forEach((row, index) => {
      isNew = heights.learn(from + index, row.offsetHeight) || isNew;
    });
    // The empty spaces above and below depend on it.
    if (isNew && total > rows.length) setLearned((count) => count + 1);
  });

  const asked = useRef('');
  useEffect(() => {
    let frame = 0;
    const lookAgain = (): void => {
      frame = 0;
      if (element.current === null) return;
      const above = -element.current.getBoundingClientRect().top;
      const first = heights.at(Math.max(0, above), total);
      const last = heights.at(Math.max(0, above + innerHeight), total);
      const window = windowAround(first, last);
      const text = JSON.stringify(window);
      if (text === asked.current) return;
      asked.current = text;
      look(window);
    };
    const atNextFrame = (): void => {
      if (frame === 0) frame = requestAnimationFrame(lookAgain);
    };
    atNextFrame();
    addEventListener('scroll', atNextFrame, { passive: true });
    addEventListener('resize', atNextFrame);
    return () => {
      cancelAnimationFrame(frame);
      removeEventListener('scroll', atNextFrame);
      removeEventListener('resize', atNextFrame);
    };
  }, [total, look]);

  const end = from + rows.length;
  return (
    <ul class="long-list" role="list" aria-label={label} ref={element}>
      {from > 0 && <Space height={heights.before(from)} />}
      {rows.map((row, index) => (
        <li class="row" key={row.id} aria-setsize={total} aria-posinset={from + index + 1}>
          <UnchangedRow row={row} draw={draw} />
        </li>
      ))}
      {end < total && <Space height={heights.before(total) - heights.before(end)} />}
    </ul>
  );
}

const Space = ({ height }: { readonly height: number }): JSX.Element => (
  <li class="space" role="presentation" style={{ height: `${Math.round(height)}px` }} />
);
