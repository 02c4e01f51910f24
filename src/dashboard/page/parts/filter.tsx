/** The filter field above a long list. The filter is stored in the URL. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { addressOf } from '../state/address.ts';

interface FilterProps {
  readonly kind: 'waits' | 'nodes';
  readonly filter: string;
  readonly label: string;
}

/** Long enough to type the next letter. */
const restMs = 200;

export function Filter({ kind, filter, label }: FilterProps): JSX.Element {
  const [text, setText] = useState(filter);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  /** What the field itself has put into the address. More may have been typed since. */
  const told = useRef(filter);
  // The address also changes by the search at the top, by links and by the back button.
  useEffect(() => {
    if (filter !== told.current) setText(filter);
    told.current = filter;
  }, [filter]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const type = (text: string): void => {
    setText(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      told.current = text.trim();
      // No entry in the history for each letter.
      location.replace(addressOf({ kind, filter: told.current }));
    }, restMs);
  };
  return (
    <label class="filter">
      {label}
      <input
        type="search"
        value={text}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => type(event.currentTarget.value)}
      />
    </label>
  );
}
