/** The output of a step's nodes. It is requested only while it is visible. */
import type { JSX } from 'preact';
import { useEffect, useId, useMemo, useRef, useState } from 'preact/hooks';
import type { NodeOutputGroup, OutputExpansion, OutputView, Topic } from '../../models/index.ts';
import { hasMatch, searchPattern } from '../state/log-search.ts';
import { useTopic } from './context.ts';
import { Log } from './log.tsx';
import { Loading } from './notices.tsx';
import { Status } from './signs.tsx';
import { plural, NameList } from './texts.tsx';

type OutputTopic = Extract<Topic, { readonly kind: 'output' }>;

interface OutputProps {
  readonly of: Omit<OutputTopic, 'kind'>;
  /** Whether the output starts expanded or collapsed. */
  readonly shown: OutputExpansion;
}

function useIsTabVisible(): boolean {
  const [isVisible, setIsVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = (): void => setIsVisible(!document.hidden);
    document.addEventListener('visibilitychange', update);
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return isVisible;
}

export function Output({ of, shown }: OutputProps): JSX.Element {
  const [isOpen, setIsOpen] = useState(shown === 'open');
  const isVisible = useIsTabVisible();
  return (
    <details class="output" open={isOpen} onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary>Output</summary>
      {isOpen && isVisible && <StepOutput of={of} />}
    </details>
  );
}

/** Moves the outline to the next matching line, in any of the logs. */
const showNextMatch = (container: HTMLElement | null): void => {
  const found = Array.from(container?.querySelectorAll('.found') ?? []);
  const index = found.findIndex((line) => line.hasAttribute('aria-current'));
  found[index]?.removeAttribute('aria-current');
  const next = found[(index + 1) % found.length];
  next?.setAttribute('aria-current', 'true');
  // A line can be taller than the log.
  next?.querySelector('mark')?.scrollIntoView({ block: 'nearest' });
};

const matchesText = ({ groups, others }: OutputView, pattern: RegExp): string => {
  const count = groups.flatMap(({ lines }) => lines).filter((line) => hasMatch(line, pattern)).length;
  const isPartial = others > 0 || groups.some(({ isTruncated }) => isTruncated);
  return `${plural(count, 'matching line')}${isPartial ? ' among those shown' : ''}`;
};

/** Subscribes to the output of all nodes, which arrives in groups, or to that of the chosen node. */
function StepOutput({ of }: Pick<OutputProps, 'of'>): JSX.Element {
  const [chosen, choose] = useState('');
  const [search, setSearch] = useState('');
  const [isSearched, setIsSearched] = useState(false);
  const pattern = useMemo(() => searchPattern(search), [search]);
  const container = useRef<HTMLDivElement>(null);
  const shown = useTopic<'output'>({
    kind: 'output',
    ...of,
    ...(chosen !== '' && { node: chosen }),
    ...(isSearched && { isSearched }),
  });
  const view = shown.kind === 'view' ? shown.view : undefined;
  const canChoose = of.node === undefined && (chosen !== '' || (view?.nodes.length ?? 0) > 1);
  const canSearch = search !== '' || view?.groups.some(({ lines }) => lines.length > 0) === true;
  const searchNeedsMore =
    search !== '' &&
    canChoose &&
    chosen === '' &&
    view?.groups.some(({ isTruncated }) => isTruncated) === true;
  useEffect(() => {
    if (searchNeedsMore) setIsSearched(true);
  }, [searchNeedsMore]);
  return (
    <div ref={container}>
      <div class="log-tools">
        {canChoose && <NodeChoice step={of.step} nodes={view?.nodes ?? []} chosen={chosen} choose={choose} />}
        {canSearch && (
          <input
            type="search"
            aria-label={`Search the log of step ${of.step}`}
            placeholder="Search the log"
            spellcheck={false}
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
            onKeyDown={({ key }) => key === 'Enter' && showNextMatch(container.current)}
          />
        )}
        <span class="note" role="status">
          {view && pattern && matchesText(view, pattern)}
        </span>
        {pattern && (
          <button type="button" class="quiet" onClick={() => showNextMatch(container.current)}>
            Next match
          </button>
        )}
      </div>
      {shown.kind === 'asked' && <Loading />}
      {shown.kind === 'not-shown' && <p class="note">{shown.reason}</p>}
      {view?.groups.length === 0 && view.others === 0 && (
        <p class="note">{chosen === '' ? 'No output yet.' : `${chosen} has no output in this step.`}</p>
      )}
      {view?.groups.map((group) => (
        <Group
          key={group.id}
          of={of}
          group={group}
          pattern={pattern}
          choose={canChoose && chosen === '' ? choose : undefined}
        />
      ))}
      {view !== undefined && view.others > 0 && (
        <p class="note">{plural(view.others, 'more node')} not shown. Choose a node to see its output.</p>
      )}
    </div>
  );
}

interface NodeChoiceProps {
  readonly step: string;
  readonly nodes: readonly string[];
  readonly chosen: string;
  readonly choose: (node: string) => void;
}

function NodeChoice({ step, nodes, chosen, choose }: NodeChoiceProps): JSX.Element {
  const listId = useId();
  const [text, setText] = useState(chosen);
  useEffect(() => setText(chosen), [chosen]);
  const options = useMemo(() => nodes.map((node) => <option key={node} value={node} />), [nodes]);
  const onType = (typed: string): void => {
    setText(typed);
    if (typed === '' || nodes.includes(typed)) choose(typed);
  };
  return (
    <>
      <input
        type="search"
        aria-label={`Node in step ${step}`}
        placeholder="All nodes"
        spellcheck={false}
        autocapitalize="none"
        list={listId}
        value={text}
        onInput={({ currentTarget }) => onType(currentTarget.value)}
        onChange={({ currentTarget }) => choose(currentTarget.value.trim())}
      />
      <datalist id={listId}>{options}</datalist>
    </>
  );
}

interface GroupProps extends Pick<OutputProps, 'of'> {
  readonly group: NodeOutputGroup;
  readonly pattern: RegExp | undefined;
  /** Undefined if a single node is shown. */
  readonly choose: ((node: string) => void) | undefined;
}

function Group({ of, group, pattern, choose }: GroupProps): JSX.Element {
  const { id, nodes, tone, status, title, lines, isNumbered, none: whyEmpty, note, isTruncated } = group;
  const [firstNode = ''] = nodes.first;
  const isAttempt = title !== undefined && choose === undefined;
  return (
    <div class="printed">
      {isAttempt && (
        <h3>
          <bdi>{id}</bdi>
        </h3>
      )}
      {!isAttempt && of.node === undefined && (
        <h3>
          <Status sign={tone}>{status}</Status> on <NameList names={nodes} />
          {title !== undefined && ` (${title})`}
        </h3>
      )}
      {note !== undefined && <p class="note">{note}</p>}
      {whyEmpty === undefined ? (
        <Log
          lines={lines}
          isNumbered={isNumbered}
          label={`Output of ${id} in step ${of.step} of run ${of.run}`}
          pattern={pattern}
        />
      ) : (
        <p class="note">{whyEmpty}</p>
      )}
      {isTruncated && choose === undefined && (
        <p class="note">Only the end is shown. The run’s “Download log” saves all that was kept.</p>
      )}
      {isTruncated && choose !== undefined && (
        <p>
          <button type="button" class="quiet" onClick={() => choose(firstNode)}>
            Show all output of <bdi>{firstNode}</bdi>
          </button>
        </p>
      )}
    </div>
  );
}
