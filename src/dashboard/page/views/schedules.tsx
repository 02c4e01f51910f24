/** The Schedules page. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { statusText, type ScheduleRow } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { LongList } from '../parts/long-list.tsx';
import { Empty, Heading, WhenLoaded } from '../parts/notices.tsx';
import { PlanTabs } from '../parts/plan-tabs.tsx';
import { Actions, CopyableCommand } from '../parts/action-dialog.tsx';
import { Status } from '../parts/signs.tsx';
import { Ago, PageLink } from '../parts/texts.tsx';
import { initialRowRange } from '../state/row-heights.ts';

const drawSchedule = ({
  id,
  plan,
  tone,
  status,
  detail,
  by,
  paused,
  last,
  leftOut,
  actions,
}: ScheduleRow): JSX.Element => (
  <div class="entry">
    <p class="what">
      <Status sign={tone}>{status}</Status>
    </p>
    <div class="why">
      <h2>
        <bdi>{id}</bdi>
      </h2>
      <p>
        Starts <bdi>{plan}</bdi> for <bdi>{by}</bdi>: <bdi>{detail}</bdi>
      </p>
      {paused !== undefined && (
        <p>
          Paused by <bdi>{paused.by}</bdi>, <Ago atMs={paused.atMs} />
        </p>
      )}
      {last !== undefined && (
        <p>
          Last run:{' '}
          <PageLink to={{ kind: 'plan-run', plan: last.plan, run: last.run }}>
            {statusText(last.status)}
          </PageLink>
        </p>
      )}
      {leftOut !== undefined && <p class="warning">The latest start was skipped: {leftOut}</p>}
      <Actions actions={actions} />
    </div>
  </div>
);

export function SchedulesPage(): JSX.Element {
  const [window, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'schedules', window });
  return (
    <WhenLoaded shown={shown} title="Schedules">
      {({ schedules }) => (
        <>
          <PlanTabs current="schedules" />
          <header class="summary">
            <Heading title="Schedules">Schedules</Heading>
          </header>
          {schedules.total === 0 ? (
            <Empty title="No schedules are visible to you">
              <p>A schedule starts a plan at set times. To see how to add one:</p>
              <CopyableCommand text="futurestore schedule add --help" />
            </Empty>
          ) : (
            <LongList
              list={schedules}
              label="Schedules"
              estimatedRowHeight={130}
              onWindowChange={onWindowChange}
              draw={drawSchedule}
            />
          )}
        </>
      )}
    </WhenLoaded>
  );
}
