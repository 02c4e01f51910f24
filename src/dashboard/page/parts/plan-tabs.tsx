/** The links between the pages about plans. */
import type { JSX } from 'preact';
import { addressOf, type Place } from '../state/address.ts';

const tabs: readonly (readonly [Place, string])[] = [
  [{ kind: 'plan-runs' }, 'Runs'],
  [{ kind: 'published' }, 'Start a plan'],
  [{ kind: 'schedules' }, 'Schedules'],
  [{ kind: 'turns' }, 'Turns'],
  [{ kind: 'history', search: {} }, 'History'],
];

export const PlanTabs = ({ current }: { readonly current: Place['kind'] }): JSX.Element => (
  <nav class="tabs" aria-label="About plans">
    {tabs.map(([place, text]) => (
      <a key={text} href={addressOf(place)} aria-current={place.kind === current ? 'page' : undefined}>
        {text}
      </a>
    ))}
  </nav>
);
