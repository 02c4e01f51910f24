/** The filter field above a long list. The filter is stored in the URL. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { addressOf, type Route } from '../state/address.ts';

interface FilterProps {
  readonly kind: 'waits' | 'nodes' | 'keys' | 'flow' | 'reruns';
  readonly filter: string;
  readonly label: string;
}

/** Long enough to type the next letter. */
const debounceMs = 200;

export function Filter({ kind, filter, label }: FilterProps): JSX.Element {
  const [text, setText] = useState(filter);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  /** The last filter that was written to or read from the URL. More may have been typed since. */
  const urlFilter = useRef(filter);
  // The search field, links and the back button also change the URL.
  useEffect(() => {
    if (filter !== urlFilter.current) setText(filter);
    urlFilter.current = filter;
  }, [filter]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const onType = (text: string): void => {
    setText(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      urlFilter.current = text.trim();
      // Replace the history entry instead of adding one for each keystroke.
      const route: Route = { kind, filter: urlFilter.current };
      location.replace(addressOf(route));
    }, debounceMs);
  };
  return (
    <label class="filter">
      {label}
      <input
        type="search"
        value={text}
        spellcheck={false}
        autocomplete="off"
        onInput={(event) => onType(event.currentTarget.value)}
      />
    </label>
  );
}
