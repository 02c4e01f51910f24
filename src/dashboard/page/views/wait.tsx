/** Explains why a key has no value: the chain of waits that leads to the cause, and who is waiting. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ChainLink } from '../../models/index.ts';
import { useTopic } from '../parts/context.ts';
import { Heading, WhenLoaded } from '../parts/notices.tsx';
import { Actions } from '../parts/action-dialog.tsx';
import { Status } from '../parts/signs.tsx';
import { Key, PageLink, FutureLink, NodeLink } from '../parts/texts.tsx';
import { Waiters } from '../parts/waiters.tsx';
import { initialRowRange } from '../state/row-heights.ts';

export function WaitPage({ waitKey }: { readonly waitKey: string }): JSX.Element {
  const [visibleRows, onWindowChange] = useState(initialRowRange);
  const shown = useTopic({ kind: 'wait', key: waitKey, window: visibleRows });
  return (
    <WhenLoaded shown={shown} title={waitKey}>
      {({ key, turn, story: whyMissing, advice, isStalled, waiters, actions, chain, closes }) => (
        <>
          <header class="summary">
            <p class="above">
              {whyMissing === undefined ? (
                <Status sign="good">Resolved</Status>
              ) : (
                <Status sign={isStalled ? 'bad' : 'waiting'}>{isStalled ? 'Stuck' : 'Waiting'}</Status>
              )}
            </p>
            <Heading title={key}>
              <Key text={key} />
            </Heading>
            {whyMissing !== undefined && <p class="explanation">{whyMissing}</p>}
            {advice !== undefined && <p class="advice">{advice}</p>}
            <p class="ways">
              <Actions actions={actions} />
              <PageLink to={{ kind: 'future', key }}>View this future</PageLink>
              {turn !== undefined && <PageLink to={{ kind: 'turns' }}>View the turns</PageLink>}
            </p>
          </header>
          <Chain chain={chain} cycleKey={closes} />
          <Waiters
            waiters={waiters}
            subject={turn === undefined ? 'key' : 'turn'}
            onWindowChange={onWindowChange}
          />
        </>
      )}
    </WhenLoaded>
  );
}

interface ChainProps {
  readonly chain: readonly ChainLink[];
  /** Only in a deadlock: the earlier key of the chain that its last link waits for. */
  readonly cycleKey: string | undefined;
}

/** The chain of waits, with the cause at the bottom. */
function Chain({ chain, cycleKey }: ChainProps): JSX.Element | null {
  if (chain.length === 0) return null;
  const isDeadlock = cycleKey !== undefined;
  const cycleStart = chain.findIndex(({ key }) => key === cycleKey);
  const isInCycle = (index: number): boolean => isDeadlock && index >= cycleStart;
  const classOf = (index: number): string => {
    if (!isInCycle(index)) return '';
    return index === cycleStart ? 'in-deadlock closes' : 'in-deadlock';
  };
  return (
    <section>
      <h2>Chain of waits</h2>
      <ol class="chain">
        {chain.map((link, index) => (
          <li key={link.id} class={classOf(index)}>
            {isInCycle(index) && <span class="loop" />}
            <p class="stop">
              <FutureLink futureKey={link.key} />
            </p>
            <ProducerSentence link={link} isLast={index === chain.length - 1} cycleKey={cycleKey} />
          </li>
        ))}
      </ol>
      {isDeadlock && (
        <p class="deadlock-text">
          The chain leads back to an earlier key. <strong>This is a deadlock</strong>: waiting longer will not
          help.
        </p>
      )}
    </section>
  );
}

interface ProducerSentenceProps extends Pick<ChainProps, 'cycleKey'> {
  readonly link: ChainLink;
  readonly isLast: boolean;
}

/** Such as 'db1 publishes it with Exec[init], but first waits at File[config] for'. The next link's key then completes the sentence. */
function ProducerSentence({ link, isLast, cycleKey }: ProducerSentenceProps): JSX.Element {
  const { who: producer, publishedBy, waitsAt, turn } = link;
  if (turn !== undefined)
    return (
      <p>
        It is resolved when the node gets turn <bdi>{turn}</bdi>.
      </p>
    );
  if (producer === undefined) return <p>No producer is known for this key.</p>;
  const isWaiting = waitsAt !== undefined;
  const closesCycle = isLast && cycleKey !== undefined;
  if (isLast && !isWaiting && !closesCycle)
    return (
      <p>
        Its producer is <NodeLink node={producer} />.
      </p>
    );
  return (
    <p>
      <NodeLink node={producer} /> publishes it
      {publishedBy !== undefined && (
        <>
          {' with '}
          <bdi class="resource">{publishedBy}</bdi>
        </>
      )}
      {isWaiting && (
        <>
          {', but first waits at '}
          <bdi class="resource">{waitsAt}</bdi>
        </>
      )}
      {isWaiting && !isLast && ' for'}
      {closesCycle && (
        <>
          {' for '}
          <Key text={cycleKey} />
        </>
      )}
    </p>
  );
}
