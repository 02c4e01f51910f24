import type { JSX } from 'preact';
import { Key, PageLink } from './texts.tsx';

/** Links to a key or to the keys of a pattern. Exported resources and queries have no `keys`, and link to their consumers. */
export function InputLink({
  name,
  keys,
}: {
  readonly name: string;
  readonly keys: string | undefined;
}): JSX.Element {
  if (keys === undefined)
    return (
      <PageLink to={{ kind: 'reruns', filter: name }}>
        <bdi class="key">{name}</bdi>
      </PageLink>
    );
  return (
    <PageLink to={keys.includes('*') ? { kind: 'keys', filter: keys } : { kind: 'future', key: keys }}>
      <Key text={keys} />
    </PageLink>
  );
}
