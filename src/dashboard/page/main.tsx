/** The dashboard's entry point. Renders the page that the URL names, and updates it when the cluster changes. */
import { render } from 'preact';
import type { JSX } from 'preact';
import { useCallback, useEffect, useMemo, useState } from 'preact/hooks';
import type { Action } from '../models/index.ts';
import {
  OutOfDateContext,
  PageContext,
  useConnections,
  useTopic,
  ViewerContext,
  type PageServices,
} from './parts/context.ts';
import { OutOfDateNotice, Refused } from './parts/frame.tsx';
import { Header } from './parts/header.tsx';
import { Empty, Heading } from './parts/notices.tsx';
import { ActionDialog } from './parts/action-dialog.tsx';
import { routeOf, type Route } from './state/address.ts';
import { authenticate } from './state/authenticate.ts';
import { ClusterPage } from './views/cluster.tsx';
import { FuturePage } from './views/future.tsx';
import { HistoryPage } from './views/history.tsx';
import { IncidentPage, IncidentHistoryPage } from './views/incidents.tsx';
import { NodePage } from './views/node.tsx';
import { NodesPage } from './views/nodes.tsx';
import { ActiveIncidentsPage } from './views/now.tsx';
import { PlanNetPage } from './views/plan-net.tsx';
import { PlanRunPage } from './views/plan-run.tsx';
import { PlanRunsPage } from './views/plan-runs.tsx';
import { PublishedPage } from './views/published.tsx';
import { RerunsPage } from './views/reruns.tsx';
import { SchedulesPage } from './views/schedules.tsx';
import { StartPage } from './views/start.tsx';
import { TurnsPage } from './views/turns.tsx';
import { WaitPage } from './views/wait.tsx';
import { WaitsPage } from './views/waits.tsx';
import { ApprovalsPage } from './views/approvals.tsx';
import { FlowPage } from './views/flow.tsx';
import { HomePage } from './views/home.tsx';
import { KeysPage } from './views/keys.tsx';

/** The connection to the dashboard's server, over which pages subscribe to topics and receive updates. */
const live = authenticate();

/** Each `key` resets the page's state when the user navigates to another node, key or run. */
function PageOf({ route }: { readonly route: Route }): JSX.Element {
  switch (route.kind) {
    case 'home':
      return <HomePage />;
    case 'approvals':
      return <ApprovalsPage />;
    case 'keys':
      return <KeysPage filter={route.filter} after={route.after ?? ''} />;
    case 'flow':
      return <FlowPage filter={route.filter} />;
    case 'reruns':
      return <RerunsPage filter={route.filter} />;
    case 'now':
      return <ActiveIncidentsPage />;
    case 'incidents':
      return <IncidentHistoryPage />;
    case 'incident':
      return <IncidentPage key={route.id} cluster={route.cluster} id={route.id} atMs={route.atMs} />;
    case 'waits':
      return <WaitsPage filter={route.filter} />;
    case 'wait':
      return <WaitPage key={route.key} waitKey={route.key} />;
    case 'future':
      return <FuturePage key={route.key} futureKey={route.key} />;
    case 'nodes':
      return <NodesPage filter={route.filter} />;
    case 'node':
      return <NodePage key={route.node} node={route.node} />;
    case 'plan-runs':
      return <PlanRunsPage />;
    case 'plan-run':
      return <PlanRunPage key={route.run} plan={route.plan} run={route.run} step={route.step} />;
    case 'plan-net':
      return <PlanNetPage key={route.run} plan={route.plan} run={route.run} />;
    case 'published':
      return <PublishedPage />;
    case 'start':
      return <StartPage key={`${route.plan} ${route.from}`} plan={route.plan} from={route.from} />;
    case 'schedules':
      return <SchedulesPage />;
    case 'turns':
      return <TurnsPage />;
    case 'history':
      return <HistoryPage search={route.search} />;
    case 'cluster':
      return <ClusterPage />;
    case 'nowhere':
      return (
        <>
          <Heading title="Page not found">Page not found</Heading>
          <Empty title="Check that the URL is complete" />
        </>
      );
    default:
      return route satisfies never;
  }
}

const activeIncidentsRoute: Route = { kind: 'now' };

function Dashboard(): JSX.Element {
  const [requestedRoute, setRoute] = useState(() => routeOf(location.hash));
  useEffect(() => {
    const onHashChange = (): void => setRoute(routeOf(location.hash));
    addEventListener('hashchange', onHashChange);
    return () => removeEventListener('hashchange', onHashChange);
  }, []);
  const { serverConnection, outage, restartCommand } = useConnections();
  const viewerState = useTopic({ kind: 'viewer' });
  if (serverConnection.kind === 'refused') return <Refused {...serverConnection} />;
  const viewer = viewerState.kind === 'view' ? viewerState.view : undefined;
  // This page is served by a team's console or by a local dashboard. Only the latter has a command that the user can run to restart it.
  const isConsole = restartCommand === '';
  // The viewer's permitted areas can be slow to load during an outage. Until then, assume that only a console has a home page.
  const hasHome = viewer === undefined ? isConsole : viewer.areas.includes('home');
  const route = requestedRoute.kind === 'home' && !hasHome ? activeIncidentsRoute : requestedRoute;
  return (
    <ViewerContext.Provider value={viewer}>
      <OutOfDateContext.Provider value={outage !== undefined}>
        <Header route={route} />
        <OutOfDateNotice />
        <main id="main" tabIndex={-1} class={outage && 'out-of-date'}>
          <PageOf route={route} />
        </main>
      </OutOfDateContext.Provider>
    </ViewerContext.Provider>
  );
}

/** Provides the connection to all components, and shows the confirmation dialog of the action that the user has chosen. */
function Root(): JSX.Element {
  const [action, setAction] = useState<Action | undefined>(undefined);
  // A dialog belongs to the page on which it was opened.
  useEffect(() => {
    const close = (): void => setAction(undefined);
    addEventListener('hashchange', close);
    return () => removeEventListener('hashchange', close);
  }, []);
  const services = useMemo<PageServices>(() => ({ live, openActionDialog: setAction }), []);
  // The context holds a getter, so that its default can throw if there is no provider.
  const getServices = useCallback(() => services, [services]);
  return (
    <PageContext.Provider value={getServices}>
      <Dashboard />
      {action !== undefined && (
        <ActionDialog key={action.label} action={action} close={() => setAction(undefined)} />
      )}
    </PageContext.Provider>
  );
}

render(<Root />, document.body);
