/** The links between the pages about plans. */
import type { JSX } from 'preact';
import type { Area } from '../../models/index.ts';
import { addressOf, type Route } from '../state/address.ts';
import { useConnections, useViewer } from './context.ts';

interface Tab {
  readonly route: Route;
  readonly label: string;
  /** The area of the dashboard that the viewer must be permitted to use. */
  readonly area: Area;
}

const tabs: readonly Tab[] = [
  { route: { kind: 'plan-runs' }, label: 'Runs', area: 'runs' },
  { route: { kind: 'published' }, label: 'Start a plan', area: 'start' },
  { route: { kind: 'schedules' }, label: 'Schedules', area: 'schedules' },
  { route: { kind: 'turns' }, label: 'Turns', area: 'turns' },
  { route: { kind: 'history', search: {} }, label: 'History', area: 'runs' },
];

export function PlanTabs({ current }: { readonly current: Route['kind'] }): JSX.Element {
  const areas = useViewer()?.areas ?? [];
  // Only a local dashboard has a restart command.
  const isLocalDashboard = useConnections().restartCommand !== '';
  const isShown = ({ route, area }: Tab): boolean => {
    // Only a console keeps a history.
    if (route.kind === 'history' && isLocalDashboard) return false;
    return areas.includes(area);
  };
  return (
    <nav class="tabs" aria-label="About plans">
      {tabs.filter(isShown).map(({ route, label }) => (
        <a key={label} href={addressOf(route)} aria-current={route.kind === current ? 'page' : undefined}>
          {label}
        </a>
      ))}
    </nav>
  );
}
