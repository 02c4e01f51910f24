/**
 * The page for one future: its value, its producer, its waiters, and which generation each node used.
 *
 * The view's `story` is a sentence that explains why the future has no value.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { FutureUse, FutureView, ShownValue } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Heading, WhenLoaded } from '../parts/notices.tsx';
import { Actions } from '../parts/action-dialog.tsx';
import { Section } from '../parts/section.tsx';
import { Status } from '../parts/signs.tsx';
import { Fact, Key, Elapsed, PageLink, NodeLink, Until } from '../parts/texts.tsx';
import { Waiters } from '../parts/waiters.tsx';
import { initialRowRange } from '../state/row-heights.ts';
import type { Columns } from '../parts/table.tsx';

const stateTexts: Readonly<Record<FutureView['state'], string>> = {
  pending: 'Pending',
  resolved: 'Resolved',
  rejected: 'Rejected',
  expired: 'Expired',
  absent: 'Not declared',
  hidden: 'Permission denied',
};

export function FuturePage({ futureKey }: { readonly futureKey: string }): JSX.Element {
  const [visibleRows, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'future', key: futureKey, window: visibleRows });
  return (
    <WhenLoaded shown={shown} title={futureKey}>
      {(view) => (
        <>
          <header class="summary">
            <p class="above">
              <Status sign={view.tone}>{stateTexts[view.state]}</Status>
            </p>
            <Heading title={view.key}>
              <Key text={view.key} />
            </Heading>
            {view.story !== undefined && <p class="explanation">{view.story}</p>}
            {view.value !== undefined && <Value value={view.value} />}
            <Facts view={view} />
            <p class="ways">
              <Actions actions={view.actions} />
              <PageLink to={{ kind: 'keys', filter: view.key.replace(/[^/]*$/, '**') }}>
                Other keys in this folder
              </PageLink>
              {view.state === 'absent' && (
                <PageLink to={{ kind: 'keys', filter: view.key }}>Keys that contain this name</PageLink>
              )}
              {view.story !== undefined && (
                <PageLink to={{ kind: 'wait', key: view.key }}>Trace the cause</PageLink>
              )}
            </p>
          </header>
          {view.state !== 'hidden' && (
            <>
              <Waiters waiters={view.waiters} onWindowChange={onWindowChange} />
              <Section title="Used by" rows={view.uses} emptyText="No recent Puppet run used this value.">
                {usedByColumns}
              </Section>
            </>
          )}
        </>
      )}
    </WhenLoaded>
  );
}

function Value({ value }: { readonly value: ShownValue }): JSX.Element {
  switch (value.kind) {
    case 'text':
      return (
        <figure class="value">
          <pre dir="auto" tabIndex={0}>
            {value.text}
          </pre>
          {!value.isWhole && <figcaption>The value is truncated.</figcaption>}
        </figure>
      );
    case 'bytes':
      return <p class="note">{value.size.toLocaleString('en')} bytes of binary data</p>;
    case 'sensitive':
      return <p class="note">The value is sensitive, so it is never sent to the browser.</p>;
    default:
      return value satisfies never;
  }
}

const Facts = ({ view }: { readonly view: FutureView }): JSX.Element => (
  <dl class="facts">
    {view.generation > 0 && <Fact name="Generation">{view.generation}</Fact>}
    {view.producer !== undefined && (
      <Fact name="Producer">
        <bdi>{view.producer}</bdi>
      </Fact>
    )}
    {view.changedAtMs !== undefined && (
      <Fact name="Changed">
        <Elapsed sinceMs={view.changedAtMs} /> ago
      </Fact>
    )}
    {view.deadlineAtMs !== undefined && (
      <Fact name="Deadline">
        <Until atMs={view.deadlineAtMs} />
      </Fact>
    )}
    {view.expiresAtMs !== undefined && (
      <Fact name="Expires">
        <Until atMs={view.expiresAtMs} />
      </Fact>
    )}
    {view.contentType !== undefined && view.contentType !== '' && (
      <Fact name="Type">
        <bdi>{view.contentType}</bdi>
      </Fact>
    )}
  </dl>
);

const usedByColumns: Columns<FutureUse> = [
  { title: 'Node', kind: 'name', cell: ({ node }) => <NodeLink node={node} /> },
  {
    title: 'Status',
    kind: 'status',
    cell: ({ isOld }) => <Status sign={isOld ? 'caution' : 'good'}>{isOld ? 'Outdated' : 'Current'}</Status>,
  },
  {
    title: 'Use',
    kind: 'text',
    cell: ({ run, generation, how = `generation ${generation}` }) => (
      <bdi>{run === '' ? how : `${how}, in Puppet run ${run}`}</bdi>
    ),
  },
];
