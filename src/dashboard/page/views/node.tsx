/** The page for one node: its status, its waits, the values that it has yet to publish, and its recent Puppet runs. */
import type { JSX } from 'preact';
import type {
  NodeOrder,
  NodeView,
  NodeWait,
  OutdatedValue,
  UnpublishedKey,
  PuppetRunRow,
} from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Empty, Heading, WhenLoaded } from '../parts/notices.tsx';
import { LongText } from '../parts/long-text.tsx';
import { Output } from '../parts/output.tsx';
import { Actions } from '../parts/action-dialog.tsx';
import { Section } from '../parts/section.tsx';
import { LastKnown, Status } from '../parts/signs.tsx';
import { Key, plural, Elapsed, PageLink, FutureLink } from '../parts/texts.tsx';
import { statusColumn, type Columns } from '../parts/table.tsx';
import { NodeRerunSections } from './reruns.tsx';

export function NodePage({ node }: { readonly node: string }): JSX.Element {
  const shown = useTopic({ kind: 'node', node });
  return (
    <WhenLoaded shown={shown} title={node}>
      {(view) => (
        <>
          <header class="summary">
            <p class="above">
              <Status sign={view.tone}>{view.status}</Status>
              {view.awaySinceMs !== undefined && (
                <span class="since">
                  for <Elapsed sinceMs={view.awaySinceMs} />
                </span>
              )}
              {view.lastSeenMs !== undefined && (
                <span class="since">
                  last seen <Elapsed sinceMs={view.lastSeenMs} /> ago
                </span>
              )}
            </p>
            <Heading title={view.node}>
              <bdi>{view.node}</bdi>
            </Heading>
            <Facts facts={view.facts} />
            <p class="ways">
              <Actions actions={view.actions} />
              <PageLink to={{ kind: 'keys', filter: `nodes/${node}/out/**` }}>Published values</PageLink>
              <PageLink to={{ kind: 'flow', filter: node }}>Flow of values</PageLink>
            </p>
          </header>
          {view.isKnown ? (
            <NodeSections view={view} />
          ) : (
            <Empty title="Unknown node">
              <p>This node has never reported to the cluster, or you lack permission to see its keys.</p>
            </Empty>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

const Facts = ({ facts }: Pick<NodeView, 'facts'>): JSX.Element => (
  <dl class="facts">
    {facts.map(({ name, text }) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>
          {text}
          {name === 'Connection' && <LastKnown />}
        </dd>
      </div>
    ))}
  </dl>
);

/** `view.owes` lists the keys that the node has yet to publish, and `view.outdated` the values that have changed since it used them. */
const NodeSections = ({ view }: { readonly view: NodeView }): JSX.Element => (
  <>
    <Section title="Waiting for" rows={view.waits} emptyText="This node is not waiting for any value.">
      {(wait) => <WaitText wait={wait} />}
    </Section>
    <Section
      title="Values to publish"
      rows={view.owes}
      emptyText="No client is waiting for a value from this node."
    >
      {unpublishedColumns}
    </Section>
    {view.reruns !== undefined && <NodeRerunSections reruns={view.reruns} />}
    {view.restartsOwed.length > 0 && (
      <section>
        <h2>Pending restarts</h2>
        <p>An earlier Puppet run did not complete these restarts. The next one will perform them.</p>
        <ul class="plain">
          {view.restartsOwed.map((resource) => (
            <li key={resource}>
              <bdi class="resource">{resource}</bdi>
            </li>
          ))}
        </ul>
      </section>
    )}
    {view.outdated.length > 0 && (
      <Section title="Outdated values in use" rows={view.outdated} emptyText="">
        {outdatedColumns}
      </Section>
    )}
    {view.orders.length > 0 && (
      <Section title="Orders" rows={view.orders} emptyText="">
        {orderColumns(view.node)}
      </Section>
    )}
    <Section title="Recent Puppet runs" rows={view.runs} emptyText="No Puppet runs recorded.">
      {runColumns}
    </Section>
  </>
);

/** One wait: its location in the manifest (`place`), what it awaits, and why that has no value yet. */
const WaitText = ({
  wait: { place, keys, pattern, sinceMs, story: explanation, advice, isStalled },
}: {
  readonly wait: NodeWait;
}): JSX.Element => (
  <div class="entry">
    <p class="what">
      <Status sign={isStalled ? 'bad' : 'waiting'}>{isStalled ? 'Stuck' : 'Waiting'}</Status>
      <span class="since">
        for <Elapsed sinceMs={sinceMs} />
      </span>
    </p>
    <div class="why">
      {place !== undefined && (
        <h3>
          <bdi class="resource">{place}</bdi>
        </h3>
      )}
      {pattern !== undefined && <Key text={pattern} />}
      <ul class="plain">
        {keys.map((key) => (
          <li key={key}>
            <PageLink to={{ kind: 'wait', key }}>
              <Key text={key} />
            </PageLink>
          </li>
        ))}
      </ul>
      <p>{explanation}</p>
      {isStalled && <p>{advice}</p>}
    </div>
  </div>
);

const unpublishedColumns: Columns<UnpublishedKey> = [
  { title: 'Key', kind: 'name', cell: ({ key }) => <FutureLink futureKey={key} /> },
  {
    title: 'Status',
    kind: 'status',
    cell: ({ waiters }) => (
      <Status sign={waiters > 0 ? 'waiting' : 'off'}>
        {waiters > 0 ? plural(waiters, 'wait') : 'No waits'}
      </Status>
    ),
  },
  {
    title: 'Resource',
    kind: 'text',
    cell: ({ place }) => place !== undefined && <bdi class="resource">{place}</bdi>,
  },
  { title: 'Age', kind: 'time', cell: ({ sinceMs }) => <Elapsed sinceMs={sinceMs} /> },
];

const outdatedColumns: Columns<OutdatedValue> = [
  { title: 'Key', kind: 'name', cell: ({ key }) => <FutureLink futureKey={key} /> },
  { title: 'Used generation', kind: 'short', cell: ({ used }) => used },
  { title: 'Current generation', kind: 'short', cell: ({ present }) => present },
];

const orderColumns = (node: string): Columns<NodeOrder> => [
  {
    title: 'Work and output',
    kind: 'text',
    cell: ({ plan, run, step, work, detail, output }) => (
      <>
        <PageLink to={{ kind: 'plan-run', plan, run, step }}>
          <bdi>{work}</bdi>
        </PageLink>
        {detail !== '' && <LongText text={detail} />}
        {output !== undefined && <Output of={{ plan, run, step, node }} shown={output} />}
      </>
    ),
  },
  statusColumn,
  { title: 'Age', kind: 'time', cell: ({ sinceMs }) => <Elapsed sinceMs={sinceMs} /> },
];

const runColumns: Columns<PuppetRunRow> = [
  { title: 'Puppet run', kind: 'name', cell: ({ run }) => run },
  statusColumn,
  { title: 'Details', kind: 'text', cell: ({ detail }) => detail },
  { title: 'Age', kind: 'time', cell: ({ sinceMs }) => <Elapsed sinceMs={sinceMs} /> },
];
