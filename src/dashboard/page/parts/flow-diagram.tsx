/** Draws producers, values and consumers as three connected columns. The table below it has the same data for screen readers. */
import type { JSX } from 'preact';
import { shortened } from '../../../lib/values/index.ts';
import type { Flow, NodeGroup, StatusTone } from '../../models/index.ts';
import { plural } from './texts.tsx';

const width = 1080;
const boxHeight = 36;
const boxWidth = { nodes: 230, value: 320 };
const rowHeight = 48;
const headingHeight = 34;
/** The width to allow for each character of a box's label and note. */
const characterWidth = 10;

interface Box {
  readonly label: string;
  readonly note: string;
  /** Only the boxes of values have a tone. They are drawn with round ends. */
  readonly tone?: StatusTone;
}

interface Column {
  readonly heading: string;
  readonly left: number;
  readonly width: number;
  /** By id, from top to bottom. */
  readonly boxes: ReadonlyMap<string, Box>;
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** One box for each group of nodes. A group can appear with a different node count for each value, and its box shows the largest. */
const groupBoxes = (groups: readonly NodeGroup[]): ReadonlyMap<string, Box> => {
  const boxes = new Map<string, Box>();
  for (const { name } of groups) {
    const counts = groups.filter((group) => group.name === name).map(({ count }) => count);
    const largestCount = Math.max(...counts);
    boxes.set(name, { label: name, note: largestCount > 1 ? plural(largestCount, 'node') : '' });
  }
  return boxes;
};

const valueBoxes = (flows: readonly Flow[]): ReadonlyMap<string, Box> => {
  const boxes = new Map<string, Box>();
  for (const { id, value, tone, status } of flows)
    boxes.set(id, { label: value, note: status === 'delivered' ? '' : status, tone });
  return boxes;
};

/** Makes each producer's values adjacent, so that its lines cross no others. */
const orderedByProducer = (flows: readonly Flow[]): readonly Flow[] => {
  const producerNames = new Set(flows.map(({ from }) => from.name));
  return [...producerNames].flatMap((name) => flows.filter(({ from }) => from.name === name));
};

/** An S-shaped line, whose width grows with the number of nodes. */
const curve = (key: string, start: Point, end: Point, nodeCount: number, tone: StatusTone): JSX.Element => {
  const middleX = (start.x + end.x) / 2;
  return (
    <path
      key={key}
      class={tone}
      d={`M${start.x} ${start.y}C${middleX} ${start.y} ${middleX} ${end.y} ${end.x} ${end.y}`}
      stroke-width={2 + Math.log2(Math.max(1, nodeCount))}
    />
  );
};

export function FlowDiagram(props: { readonly flows: readonly Flow[] }): JSX.Element {
  const flows = orderedByProducer(props.flows);
  const producers: Column = {
    heading: 'Producers',
    left: 1,
    width: boxWidth.nodes,
    boxes: groupBoxes(flows.map(({ from }) => from)),
  };
  const values: Column = {
    heading: 'Values',
    left: (width - boxWidth.value) / 2,
    width: boxWidth.value,
    boxes: valueBoxes(flows),
  };
  const consumers: Column = {
    heading: 'Consumers',
    left: width - boxWidth.nodes - 1,
    width: boxWidth.nodes,
    boxes: groupBoxes(flows.flatMap(({ to }) => to)),
  };
  const columns = [producers, values, consumers];
  const height = rowHeight * Math.max(...columns.map(({ boxes }) => boxes.size));

  /** The vertical centre of a box. Each column spreads its boxes evenly over the whole height. */
  const middleOf = ({ boxes }: Column, id: string): number => {
    const row = [...boxes.keys()].indexOf(id);
    return headingHeight + (height * (row + 0.5)) / boxes.size;
  };
  const leftEdge = (column: Column, id: string): Point => ({ x: column.left, y: middleOf(column, id) });
  const rightEdge = (column: Column, id: string): Point => ({
    x: column.left + column.width,
    y: middleOf(column, id),
  });
  const producerLine = ({ id, from, tone }: Flow): JSX.Element =>
    curve(`${from.name} ${id}`, rightEdge(producers, from.name), leftEdge(values, id), from.count, tone);
  const consumerLines = ({ id, to }: Flow): JSX.Element[] =>
    to.map(({ name, count, tone }) =>
      curve(`${id} ${name}`, rightEdge(values, id), leftEdge(consumers, name), count, tone),
    );

  return (
    <svg class="flow" viewBox={`0 0 ${width} ${headingHeight + height}`} aria-hidden="true">
      {flows.flatMap((flow) => [producerLine(flow), ...consumerLines(flow)])}
      {columns.map((column) => (
        <g key={column.heading} transform={`translate(${column.left})`}>
          <text class="aside" y="16">
            {column.heading}
          </text>
          {[...column.boxes].map(([id, { label, note, tone }]) => (
            <g key={id} class={tone} transform={`translate(0 ${middleOf(column, id)})`}>
              <title>{label}</title>
              <rect
                y={-boxHeight / 2}
                width={column.width}
                height={boxHeight}
                rx={tone === undefined ? 7 : boxHeight / 2}
              />
              <text x="14">{shortened(label, column.width / characterWidth - note.length)}</text>
              <text class="aside" x={column.width - 14} text-anchor="end">
                {note}
              </text>
            </g>
          ))}
        </g>
      ))}
    </svg>
  );
}
