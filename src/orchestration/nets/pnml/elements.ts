/**
 * Parses the XML of a PNML file (ISO/IEC 15909-2) into nodes, arcs and labels with their line numbers, and rejects other kinds of
 * nets by name. `read.ts` resolves the arcs and references.
 *
 * Tools write dialects: WoPeD has no pages, PIPE uses `value` instead of `text`, and ProM calls its nets "core model" and adds
 * final markings. All of these are accepted.
 *
 * The code calls a node or an arc an item, and a child element that holds one of its values a label:
 *
 *   <pnml><net id="n"><page id="g">
 *     <place id="p1">                                       an item
 *       <initialMarking><text>2</text></initialMarking>     a label
 *     </place>
 *   </page></net></pnml>
 *
 * This gives a net with the node `{ kind: 'place', id: 'p1', line: 2, page: 1, tokens: 2 }`.
 */
import { SaxesParser } from 'saxes';
import type { SaxesTagPlain } from 'saxes';
import { NetError } from '../net.ts';
import type { Position } from '../net.ts';
import { unsupportedArcs, unsupportedFormats, unsupportedNetKinds, unsupportedLabels } from './other-nets.ts';

type NodeKind = 'place' | 'transition' | 'referencePlace' | 'referenceTransition';

export interface NodeElement {
  readonly kind: NodeKind;
  readonly id: string;
  readonly line: number;
  /** The number of the node's page, or 0 outside all pages. */
  readonly page: number;
  /** For a reference node, the id of the node that it stands for. */
  readonly ref?: string;
  name?: string;
  tokens?: number;
  position?: Position;
  /** Only PIPE writes `priority` and `isTimed`. An immediate transition fires before all timed ones. */
  priority?: number;
  isTimed?: boolean;
}

export interface ArcElement {
  readonly id: string;
  readonly line: number;
  readonly page: number;
  readonly source: string;
  readonly target: string;
  weight?: number;
}

export interface NetElement {
  readonly id: string;
  readonly line: number;
  name?: string;
  readonly nodes: NodeElement[];
  readonly arcs: ArcElement[];
  /** The ids of the transitions that WoPeD replaces with a subnet. The subnet's nodes are in `nodes`. */
  readonly refined: Set<string>;
}

type Item = NodeElement | ArcElement;

const isNode = (item: Item): item is NodeElement => 'kind' in item;

const levelsMax = 64;

/** Longer names are of no use in a message or a drawing. */
const nameLengthMax = 10_000;

const nameIn = (text: string): string => text.trim().slice(0, nameLengthMax);

const refusal = (line: number, problem: string): NetError => new NetError(`line ${line}: ${problem}`);

const localName = (name: string): string => name.slice(name.indexOf(':') + 1);

const isTextElement = (name: string | undefined): boolean => name === 'text' || name === 'value';

const nodeKinds = new Set<string>(['place', 'transition', 'referencePlace', 'referenceTransition']);

const isNodeKind = (name: string): name is NodeKind => nodeKinds.has(name);

/** PIPE writes a token count as pairs of colour and count, such as "Default,1,Red,0". Returns the default colour's, and refuses others. */
const withoutColour = (text: string, line: number, what: string): string => {
  const parts = text.split(',').map((part) => part.trim());
  if (parts.length < 2) return text;
  let defaultCount: string | undefined;
  for (let index = 0; index < parts.length; index += 2) {
    const colour = parts[index];
    const count = parts[index + 1] ?? '';
    if (count === '0') continue;
    if (colour !== 'Default')
      throw refusal(
        line,
        `${what} has the colour ${JSON.stringify(colour)}: place/transition nets do not support colours`,
      );
    defaultCount ??= count;
  }
  return defaultCount ?? '0';
};

const numberIn = (text: string, line: number, what: string): number => {
  const plain = withoutColour(text.trim(), line, what);
  if (plain === '') return 0;
  if (!/^\+?\d{1,10}$/.test(plain))
    throw refusal(line, `${what} is ${JSON.stringify(text.trim().slice(0, 60))}: it must be a whole number`);
  return Number(plain);
};

const setNodeLabel = (node: NodeElement, label: string, text: string, line: number): void => {
  if (label === 'name') node.name ??= nameIn(text);
  else if (label === 'initialMarking') node.tokens ??= numberIn(text, line, `the marking of ${node.id}`);
  else if (label === 'priority') node.priority = numberIn(text, line, `the priority of ${node.id}`);
  else if (label === 'timed') node.isTimed = text.trim() === 'true';
  else if (label === 'capacity' && numberIn(text, line, `the capacity of ${node.id}`) > 0)
    throw refusal(line, `the place ${node.id} has a capacity, which place/transition nets do not support`);
};

const setArcWeight = (arc: ArcElement, text: string, line: number): void => {
  if (text.trim() === '') return;
  arc.weight ??= numberIn(text, line, `the weight of the arc ${arc.id}`);
  if (arc.weight === 0) throw refusal(line, `the arc ${arc.id} has weight 0: remove it`);
};

const setPosition = (node: NodeElement, { attributes }: SaxesTagPlain): void => {
  // ePNK omits a coordinate that is zero.
  const x = Number(attributes['x'] ?? 0);
  const y = Number(attributes['y'] ?? 0);
  if (Number.isFinite(x) && Number.isFinite(y)) node.position ??= { x, y };
};

class PnmlParser {
  /** The id of the only net that is read. */
  readonly #requestedId: string | undefined;
  readonly nets: NetElement[] = [];
  readonly #parser = new SaxesParser<{ xmlns: false }>({ xmlns: false });
  /** Local names of the open elements, outermost first. An element's index here is its depth. */
  readonly #openElements: string[] = [];
  /** While an element is skipped with all its content: how many elements are open in it, including itself. */
  #openSkippedElements = 0;

  /** The net that is being read. The items of its subnets are added to it. */
  #net: NetElement | undefined;
  /** Counts that net and its open subnets. */
  #openNets = 0;
  /** The ids of the places read so far. Tracked only from the first subnet on, because subnets repeat places of the outer net. */
  #placeIds: Set<string> | undefined;
  /** The open pages, outermost first. */
  readonly #pages: { number: number; readonly id: string }[] = [];
  #lastPage = 0;

  /** The node or arc that is open. */
  #item: Item | undefined;
  /** The depth of that item's direct children. */
  #labelDepth = 0;
  /** How many bounds of a transition's delay were read. */
  #delayBoundsRead = 0;
  /** The content so far of a label's open `<text>` or `<value>`. Undefined outside these. */
  #labelText: string | undefined;

  constructor(requestedId: string | undefined) {
    this.#requestedId = requestedId;
  }

  parse(text: string): readonly NetElement[] {
    const parser = this.#parser;
    parser.on('doctype', (doctype) => {
      const [rootName = ''] = doctype.trim().split(/\s/);
      this.#refuseOtherFormat(rootName);
      throw this.#refuse('a DOCTYPE is not supported: remove it');
    });
    parser.on('error', (error) => {
      throw new NetError(`line ${parser.line}: invalid XML: ${error.message.replace(/^\d+:\d+: /, '')}`);
    });
    parser.on('opentag', (tag) => this.#onOpenTag(tag));
    parser.on('closetag', () => this.#onCloseTag());
    parser.on('text', (part) => this.#onText(part));
    parser.on('cdata', (part) => this.#onText(part));
    parser.write(text).close();
    return this.nets;
  }

  #refuse(problem: string): NetError {
    return refusal(this.#parser.line, problem);
  }

  #refuseOtherFormat(outermost: string): void {
    const other = unsupportedFormats.get(outermost);
    if (other !== undefined) throw this.#refuse(`this is ${other}: export it as PNML from that tool`);
  }

  #onOpenTag(tag: SaxesTagPlain): void {
    const name = localName(tag.name);
    const depth = this.#openElements.length;
    const parent = this.#openElements.at(-1);
    this.#openElements.push(name);
    if (depth >= levelsMax) throw this.#refuse(`elements are nested more than ${levelsMax} levels deep`);
    if (this.#openSkippedElements > 0) this.#openSkippedElements += 1;
    else if (depth === 0) this.#checkRoot(name);
    else if (name === 'toolspecific') this.#skipElement();
    else if (this.#net !== undefined) this.#openInsideNet(this.#net, name, tag, parent);
    else if (name === 'net') this.#openNet(tag);
  }

  #checkRoot(name: string): void {
    this.#refuseOtherFormat(name);
    if (name !== 'pnml') throw this.#refuse(`not a PNML file: its root element is <${name}>`);
  }

  /** Ignores everything up to the end of the element that has just opened. */
  #skipElement(): void {
    this.#openSkippedElements = 1;
  }

  #openNet(tag: SaxesTagPlain): void {
    const { id, type = '' } = tag.attributes;
    const net: NetElement = {
      id: id ?? '',
      line: this.#parser.line,
      nodes: [],
      arcs: [],
      refined: new Set(),
    };
    this.nets.push(net);
    this.#openNets = 1;
    const isRequested = this.#requestedId === undefined || this.#requestedId === id;
    if (!isRequested) return this.#skipElement();
    for (const [pattern, kind] of unsupportedNetKinds)
      if (pattern.test(type))
        throw this.#refuse(`this is ${kind} (type ${JSON.stringify(type)}), not a place/transition net`);
    this.#net = net;
  }

  #openInsideNet(net: NetElement, name: string, tag: SaxesTagPlain, parent: string | undefined): void {
    if (name === 'net') this.#openSubnet(net, parent);
    else if (this.#item !== undefined) this.#openInsideItem(this.#item, name, tag);
    else if (parent === 'net' || parent === 'page') this.#openPageOrItem(net, name, tag);
    else if (parent === 'name' && isTextElement(name)) this.#startLabelText();
  }

  /** WoPeD writes the subnet that replaces (refines) the transition t1 as `<page id="t1"><net>…</net></page>`. */
  #openSubnet({ nodes, refined }: NetElement, parent: string | undefined): void {
    const page = this.#pages.at(-1);
    if (parent !== 'page' || page === undefined) throw this.#refuse('this net is nested inside another net');
    if (!nodes.some(({ id, kind }) => kind === 'transition' && id === page.id))
      throw this.#refuse(
        `this net refines ${JSON.stringify(page.id)}, but there is no such transition before it`,
      );
    this.#openNets += 1;
    refined.add(page.id);
    // The subnet's nodes belong to the enclosing page, where the transition is.
    page.number = this.#pages.at(-2)?.number ?? 0;
    this.#placeIds ??= new Set(nodes.filter(({ kind }) => kind === 'place').map(({ id }) => id));
  }

  #openPageOrItem(net: NetElement, name: string, tag: SaxesTagPlain): void {
    if (name === 'page') return this.#openPage(tag);
    if (isNodeKind(name)) return this.#openNode(net, name, tag);
    if (name === 'arc') return this.#openArc(net, tag);
    const arcKind = unsupportedArcs.get(name);
    if (arcKind !== undefined)
      throw this.#refuse(`this is ${arcKind}, which place/transition nets do not support`);
    const problem = unsupportedLabels.get(name);
    if (problem !== undefined) throw this.#refuse(`<${name}>: ${problem}`);
  }

  #openPage(tag: SaxesTagPlain): void {
    this.#lastPage += 1;
    this.#pages.push({ number: this.#lastPage, id: tag.attributes['id'] ?? '' });
  }

  #openNode(net: NetElement, kind: NodeKind, tag: SaxesTagPlain): void {
    const { id, ref, initialMarking } = tag.attributes;
    if (id === undefined || id === '') throw this.#refuse(`this ${kind} has no id`);
    if (kind === 'place' && initialMarking !== undefined)
      throw this.#refuse("this is TAPAAL's own timed format: export the net as PNML from TAPAAL");
    let node: NodeElement = { kind, id, ...this.#location() };
    if (kind.startsWith('reference')) {
      if (ref === undefined) throw this.#refuse(`the ${kind} ${id} has no "ref"`);
      node = { ...node, ref };
    }
    this.#beginItem(node);
    if (kind === 'place' && this.#placeIds !== undefined) {
      const isRepeatedBySubnet = this.#placeIds.has(id);
      if (isRepeatedBySubnet) return;
      this.#placeIds.add(id);
    }
    net.nodes.push(node);
  }

  #openArc(net: NetElement, tag: SaxesTagPlain): void {
    const { id, source, target, type, weight } = tag.attributes;
    if (source === undefined || target === undefined)
      throw this.#refuse(`the arc ${id ?? 'without an id'} has no "source" or no "target"`);
    if (type !== undefined) this.#checkArcType(type);
    const arc: ArcElement = { id: id ?? '', ...this.#location(), source, target };
    net.arcs.push(arc);
    this.#beginItem(arc);
    if (weight !== undefined) setArcWeight(arc, weight, arc.line);
  }

  #location(): Pick<Item, 'line' | 'page'> {
    return { line: this.#parser.line, page: this.#pages.at(-1)?.number ?? 0 };
  }

  #beginItem(item: Item): void {
    this.#item = item;
    this.#labelDepth = this.#openElements.length;
  }

  #checkArcType(type: string): void {
    const plain = type.trim().toLowerCase();
    if (plain !== '' && plain !== 'normal')
      throw this.#refuse(
        `this is an arc of type ${JSON.stringify(type.trim())}, which place/transition nets do not support`,
      );
  }

  #openInsideItem(item: Item, name: string, tag: SaxesTagPlain): void {
    const depth = this.#openElements.length - 1;
    if (depth === this.#labelDepth) return this.#checkLabel(item, name, tag);
    const label = this.#openElements[this.#labelDepth];
    if (label === 'delay' && (name === 'cn' || name === 'ci')) return this.#checkDelayBound(name);
    const isChildOfLabel = depth === this.#labelDepth + 1;
    if (!isChildOfLabel) return;
    if (name === 'interval') this.#delayBoundsRead = 0;
    else if (isTextElement(name)) this.#startLabelText();
    else if (name === 'position' && label === 'graphics' && isNode(item)) setPosition(item, tag);
  }

  #checkLabel(item: Item, label: string, tag: SaxesTagPlain): void {
    const problem = unsupportedLabels.get(label);
    if (problem !== undefined) throw this.#refuse(`<${label}>: ${problem}`);
    if (label === 'type' || label === 'arctype') {
      if (isNode(item))
        throw this.#refuse('this place has a type, which only high-level (coloured) nets support');
      this.#checkArcType(tag.attributes['value'] ?? tag.attributes['text'] ?? '');
    }
  }

  /**
   * A delay has two MathML bounds, each a number (`cn`) or a symbol (`ci`): `<delay><interval><cn>0</cn><ci>infty</ci></interval></delay>`.
   * With an infinite upper bound, every firing sequence remains possible, so the delay can be ignored. A finite one is refused.
   */
  #checkDelayBound(bound: 'cn' | 'ci'): void {
    this.#delayBoundsRead += 1;
    const isUpperBound = this.#delayBoundsRead === 2;
    if (isUpperBound && bound === 'cn')
      throw this.#refuse('this transition has a time limit, which place/transition nets do not support');
  }

  #startLabelText(): void {
    this.#labelText = '';
  }

  #onText(part: string): void {
    if (this.#labelText !== undefined) {
      this.#labelText += part;
      return;
    }
    if (this.#openSkippedElements > 0 || part.trim() === '') return;
    // Accept a label without <text> around its value. Ignoring it would silently change the net.
    const depth = this.#openElements.length - 1;
    const isDirectlyInLabel = this.#item !== undefined && depth === this.#labelDepth;
    if (isDirectlyInLabel) this.#readLabel(part);
  }

  #onCloseTag(): void {
    const name = this.#openElements.pop();
    if (this.#openSkippedElements > 0) {
      this.#openSkippedElements -= 1;
      return;
    }
    if (this.#labelText !== undefined && isTextElement(name)) {
      this.#readLabel(this.#labelText);
      this.#labelText = undefined;
      return;
    }
    const closesItem = this.#item !== undefined && this.#openElements.length < this.#labelDepth;
    if (closesItem) this.#item = undefined;
    else if (name === 'page') this.#pages.pop();
    else if (name === 'net') this.#closeNet();
  }

  #closeNet(): void {
    this.#openNets -= 1;
    if (this.#openNets > 0) return;
    this.#net = undefined;
    this.#placeIds = undefined;
  }

  /** Takes `text` as the value of the innermost open element, which is a label. */
  #readLabel(text: string): void {
    const item = this.#item;
    if (item === undefined) {
      // Outside items, only the text of a <name> is collected. It is the net's name, unless it is in a page.
      if (this.#pages.length === 0 && this.#net !== undefined) this.#net.name ??= nameIn(text);
      return;
    }
    const label = this.#openElements.at(-1) ?? '';
    const { line } = this.#parser;
    if (isNode(item)) setNodeLabel(item, label, text, line);
    else if (label === 'inscription') setArcWeight(item, text, line);
    else if (label === 'arctype' || label === 'type') this.#checkArcType(text);
  }
}

/** Parses the file's nets. If `requestedId` is given, all other nets are returned without their content. */
export const elementsOf = (text: string, requestedId?: string): readonly NetElement[] => {
  const nets = new PnmlParser(requestedId).parse(text);
  if (nets.length === 0) throw new NetError('the file contains no net');
  return nets;
};
