import { describe, expect, test } from 'vitest';
import { NetError, readPnml, writePnml } from '../../../src/orchestration/nets/index.ts';
import type { Net } from '../../../src/orchestration/nets/index.ts';

const standard = 'http://www.pnml.org/version-2009/grammar';

const read = (text: string, options?: Parameters<typeof readPnml>[1]): Net =>
  readPnml(Buffer.from(text), options);

const inNet = (inside: string, type = `${standard}/ptnet`): string =>
  `<?xml version="1.0"?>\n<pnml xmlns="${standard}/pnml"><net id="n" type="${type}">\n${inside}\n</net></pnml>`;

const nodes = (net: Net) => ({
  places: net.places.map(({ id, tokens }) => [id, tokens]),
  transitions: net.transitions.map(({ id }) => id),
  arcs: net.arcs.map(({ source, target, weight }) => [source, target, weight]),
});

const small = {
  places: [
    ['p', 2],
    ['q', 0],
  ],
  transitions: ['t'],
  arcs: [
    ['p', 't', 2],
    ['t', 'q', 1],
  ],
};

describe('the same net is read from what each tool writes', () => {
  test.each([
    [
      'the standard, with a reference from another page',
      inNet(`<page id="a"><place id="p"><name><text>p</text></name><initialMarking>
        <toolspecific tool="x" version="1"><text>9</text></toolspecific><text> 2 </text></initialMarking></place>
        <place id="q"/></page><page id="b"><referencePlace id="p2" ref="p3"/><referencePlace id="p3" ref="p"/>
        <referencePlace id="q2" ref="q"/><transition id="t"/>
        <arc id="x" source="p2" target="t"><inscription><text>2</text></inscription></arc>
        <arc id="y" source="t" target="q2"/></page>`),
    ],
    [
      'WoPeD: no namespace, no page, operators beside the nodes',
      `<pnml><net type="http://www.informatik.hu-berlin.de/top/pntd/ptNetb" id="noID">
        <place id="p"><initialMarking><text>2</text></initialMarking></place><place id="q"/>
        <transition id="t"><toolspecific tool="WoPeD" version="1.0"><operator id="t" type="101"/></toolspecific></transition>
        <arc id="x" source="p" target="t"><inscription><text>2</text></inscription><graphics/></arc>
        <arc id="y" source="t" target="q"><inscription><text>1</text></inscription></arc>
        <toolspecific tool="WoPeD" version="1.0"><place id="no"/></toolspecific></net></pnml>`,
    ],
    [
      'ProM: a core model with arc types and final markings',
      inNet(
        `<page id="a"><place id="p"><initialMarking><text>2</text></initialMarking></place><place id="q"/><transition id="t"/>
        <arc id="x" source="p" target="t"><name><text>2</text></name><inscription><text>2</text></inscription>
        <arctype><text>normal</text></arctype></arc><arc id="y" source="t" target="q"/></page>
        <finalmarkings><marking><place idref="q"><text>1</text></place></marking></finalmarkings>`,
        `${standard}/pnmlcoremodel`,
      ),
    ],
    [
      'PIPE: values in place of texts, and a colour that is none',
      `<?xml version="1.0" encoding="iso-8859-1"?><pnml><net id="Net-One" type="P/T net"><token id="Default"/>
        <place id="p"><initialMarking><value>Default,2</value></initialMarking><capacity><value>0</value></capacity></place>
        <place id="q"><initialMarking><value>0</value></initialMarking></place>
        <transition id="t"><timed><value>false</value></timed></transition>
        <arc id="p to t" source="p" target="t"><inscription><value>Default,2</value></inscription><type value="normal"/></arc>
        <arc id="t to q" source="t" target="q"><inscription><value>1</value></inscription></arc></net></pnml>`,
    ],
    [
      'PIPE 5: a count for each colour, of which only one is used',
      `<pnml><net><token id="Default"/><token id="Red"/>
        <place id="p"><initialMarking><value>Red,0,Default,2</value></initialMarking></place><place id="q"/><transition id="t"/>
        <arc id="x" source="p" target="t"><inscription><value>Default,2,Red,0</value></inscription></arc>
        <arc id="y" source="t" target="q"/></net></pnml>`,
    ],
    [
      'by hand: numbers without <text>',
      inNet(`<place id="p"><initialMarking> 2 </initialMarking></place><place id="q"/><transition id="t"/>
        <arc id="x" source="p" target="t"><inscription>2</inscription></arc><arc id="y" source="t" target="q"/>`),
    ],
    [
      'by hand: a weight as an attribute',
      inNet(`<place id="p"><initialMarking><text>2</text></initialMarking></place><place id="q"/><transition id="t"/>
        <arc id="x" source="p" target="t" weight="2"/><arc id="y" source="t" target="q"/>`),
    ],
    [
      'TINA: delays without an end',
      inNet(
        `<page id="a"><place id="p"><initialMarking><text>2</text></initialMarking></place><place id="q"/>
        <transition id="t"><delay><interval xmlns="http://www.w3.org/1998/Math/MathML" closure="closed-open"><cn>0</cn><ci>infty</ci></interval></delay></transition>
        <arc id="x" source="p" target="t"><inscription><text>2</text></inscription></arc><arc id="y" source="t" target="q"/></page>`,
        'http://www.laas.fr/tina/tpn',
      ),
    ],
  ])('%s', (_, text) => {
    expect(nodes(read(text))).toEqual(small);
  });

  test('WoPeD: a transition that stands for a net of its own, and in that one another', () => {
    const arc = (source: string, target: string): string =>
      `<arc id="a1" source="${source}" target="${target}"/>`;
    const inner = `<page id="sub2"><net><place id="m"/><place id="out"/><transition id="t2"/>${arc('m', 't2')}${arc('t2', 'out')}</net></page>`;
    const text = `<pnml><net id="n"><place id="in"><initialMarking><text>1</text></initialMarking></place><place id="out"/>
      <transition id="sub"/>${arc('in', 'sub')}${arc('sub', 'out')}
      <page id="sub"><net><place id="in"/><place id="out"/><place id="m"/><transition id="t1"/><transition id="sub2"/>
      ${arc('in', 't1')}${arc('t1', 'm')}${arc('m', 'sub2')}${arc('sub2', 'out')}${inner}</net></page></net></pnml>`;
    expect(nodes(read(text))).toEqual({
      places: [
        ['in', 1],
        ['out', 0],
        ['m', 0],
      ],
      transitions: ['t1', 't2'],
      arcs: [
        ['in', 't1', 1],
        ['t1', 'm', 1],
        ['m', 't2', 1],
        ['t2', 'out', 1],
      ],
    });
  });

  test('ePNK: positions without their zeros', () => {
    const position = (at: string): string => `<graphics><position ${at}/></graphics>`;
    const net = read(
      inNet(`<place id="p">${position('x="20.0"')}</place><place id="q">${position('y="5"')}</place>`),
    );
    expect(net.places.map((place) => place.position)).toEqual([
      { x: 20, y: 0 },
      { x: 0, y: 5 },
    ]);
  });

  test.each([
    ['UTF-16 with its mark', (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
    ['UTF-8 with a mark, whatever is declared', (text: string) => Buffer.from(`\uFEFF${text}`)],
    ['ISO-8859-1', (text: string) => Buffer.from(text, 'latin1')],
    ['a new line before the declaration', (text: string) => Buffer.from(`\n${text}`, 'latin1')],
  ])('in %s', (_, bytesOf) => {
    const text = `<?xml version="1.0" encoding="ISO-8859-1"?><pnml><net id="n"><place id="é"/></net></pnml>`;
    expect(readPnml(bytesOf(text)).places).toEqual([{ id: 'é', name: 'é', tokens: 0 }]);
  });
});

describe('what is no place/transition net is refused, with its line', () => {
  const place = '<place id="p"/>';
  const transition = '<transition id="t"/>';
  test.each([
    ['a net with colours', inNet(place, `${standard}/symmetricnet`), /line 2: this is a symmetric net/],
    [
      'colours without a type of net',
      inNet('<place id="p">\n<type/></place>', 'x'),
      /line 4: this place has a type/,
    ],
    [
      'an inhibitor arc',
      inNet(`${place}${transition}\n<arc id="a" source="p" target="t" type="inhibitor"/>`),
      /line 4.*"inhibitor"/,
    ],
    [
      "PIPE's inhibitor arc",
      inNet(`${place}${transition}<arc id="a" source="p" target="t"><type value="inhibitor"/></arc>`),
      /inhibitor/,
    ],
    ...[
      '<type><text>inhibitor</text></type>',
      '<type text="inhibitor"/>',
      '<type>inhibitor</type>',
      '<arctype>inhibitor</arctype>',
      '<arctype value="inhibitor"/>',
    ].map((type): [string, string, RegExp] => [
      `an arc with ${type}`,
      inNet(`${place}${transition}<arc id="a" source="p" target="t">${type}</arc>`),
      /line 3: this is an arc of type "inhibitor"/,
    ]),
    [
      'a capacity without <text>',
      inNet('<place id="p"><capacity>2</capacity></place>'),
      /line 3: the place p has a capacity/,
    ],
    [
      "ProM's reset arc",
      inNet(
        `${place}${transition}<arc id="a" source="p" target="t"><arctype><text>reset</text></arctype></arc>`,
      ),
      /reset/,
    ],
    ['a capacity', inNet('<place id="p"><capacity><value>3</value></capacity></place>'), /capacity/],
    ['a node without an id', inNet('<place/>'), /line 3: this place has no id/],
    ['an id that stands twice', inNet(`${place}\n${place}`), /line 4: the id p is already used on line 3/],
    [
      'circular references',
      inNet('<referencePlace id="a" ref="b"/><referencePlace id="b" ref="a"/>'),
      /form a cycle/,
    ],
    [
      'a reference to nothing',
      inNet('<referencePlace id="a" ref="b"/>'),
      /refers to b, which does not exist/,
    ],
    [
      'a reference to the other kind',
      inNet(`${transition}<referencePlace id="a" ref="t"/>`),
      /a referencePlace/,
    ],
    [
      'an arc to another page',
      inNet(
        `<page id="1">${place}</page><page id="2">${transition}\n<arc id="a" source="p" target="t"/></page>`,
      ),
      /line 4.*different pages/,
    ],
    [
      'an arc between two places',
      inNet(`${place}<place id="q"/><arc id="a" source="p" target="q"/>`),
      /two places/,
    ],
    ['an arc to nowhere', inNet(`${place}<arc id="a" source="p" target="t"/>`), /is t, which does not exist/],
    [
      'half a token',
      inNet('<place id="p"><initialMarking><text>0.5</text></initialMarking></place>'),
      /"0.5"/,
    ],
    [
      'too many tokens',
      inNet('<place id="p"><initialMarking><text>9999999999</text></initialMarking></place>'),
      /limit/,
    ],
    ['another kind of file', '<html></html>', /not a PNML file.*<html>/],
    ['nothing', '', /the file is empty/],
    [
      'a file of CPN Tools',
      '<?xml version="1.0"?>\n<!DOCTYPE workspaceElements PUBLIC "-//CPN//DTD CPNXML 1.0//EN" "x"><workspaceElements/>',
      /line 2: this is a CPN Tools net, which has colours/,
    ],
    [
      "TAPAAL's own format",
      inNet('<place id="p" initialMarking="1" invariant="&lt; inf" name="p"/>', 'P/T net'),
      /line 3: this is TAPAAL's own timed format/,
    ],
    [
      'tokens of two colours',
      inNet('<place id="p"><initialMarking><value>Red,1,Default,1</value></initialMarking></place>'),
      /line 3: the marking of p has the colour "Red"/,
    ],
    [
      'a transition that must fire by some time',
      inNet(
        '<transition id="t"><delay><interval><cn>4</cn><cn>9</cn></interval></delay></transition>',
        'http://www.laas.fr/tina/tpn',
      ),
      /line 3: this transition has a time limit/,
    ],
    ['a net without a transition that it refines', inNet('<page id="a"><net/></page>'), /no such transition/],
    ['no XML', 'net: {}', /invalid XML/],
    ['a broken file', inNet(place).slice(0, -9), /invalid XML/],
    ['a DOCTYPE', `<!DOCTYPE pnml [<!ENTITY a "aaaa">]><pnml><net id="n"/></pnml>`, /DOCTYPE/],
    ['elements without end', `<pnml>${'<a>'.repeat(70)}`, /64 levels/],
    ['a wrong encoding', '<?xml version="1.0" encoding="EBCDIC-X"?><pnml/>', /"EBCDIC-X"/],
  ])('%s', (_, text, message) => {
    expect(() => read(text)).toThrow(NetError);
    expect(() => read(text)).toThrow(message);
  });

  test('bytes that are not in the declared encoding', () => {
    expect(() => readPnml(Buffer.from('<pnml><net id="é"/></pnml>', 'latin1'))).toThrow(/not valid utf-8/);
  });

  test('a file that is made to take long is read at once', () => {
    const count = 30_000;
    const chain = Array.from({ length: count }, (_, at) => `<referencePlace id="r${at}" ref="r${at + 1}"/>`);
    const arcs = '<arc id="a" source="r0" target="t"/>'.repeat(count);
    const net = read(
      `<pnml><net>${chain.join('')}<place id="r${count}"/><transition id="t"/>${arcs}</net></pnml>`,
    );
    expect(net.arcs.at(-1)).toEqual({ id: `a-${count}`, source: `r${count}`, target: 't', weight: 1 });
    expect(() => read(`<pnml>${'<net id="n"/>'.repeat(count)}</pnml>`)).toThrow(/"n" and 29990 more$/);
  });

  test('more than 16 MiB', () => {
    expect(() => readPnml(new Uint8Array(16 * 2 ** 20 + 1))).toThrow(/limit is 16777216/);
  });

  test('several nets, until it is said which one', () => {
    const two = '<pnml><net id="one"><place id="a"/></net><net id="two"><place id="b"/></net></pnml>';
    expect(() => read(two)).toThrow('the file has 2 nets: specify one of "one", "two"');
    expect(read(two, { net: 'two' }).places.map(({ id }) => id)).toEqual(['b']);
    expect(() => read(two, { net: 'three' })).toThrow(/no net "three"/);
    const other = two.replace('id="one"', 'id="one" type="symmetricnet"');
    expect(read(other, { net: 'two' }).places.map(({ id }) => id)).toEqual(['b']);
  });
});

describe('a net that is written', () => {
  const net: Net = {
    id: 'n',
    name: 'A <net> & more',
    places: [
      { id: 'P0 to T0', name: 'with "quotes"\u0007', tokens: 3, position: { x: 10, y: 20 } },
      { id: '2', name: '', tokens: 0, position: { x: 100, y: 20 } },
    ],
    transitions: [{ id: 't', name: 't', position: { x: 50, y: 20 } }],
    arcs: [
      { id: 'a', source: 'P0 to T0', target: 't', weight: 2 },
      { id: 'page', source: 't', target: '2', weight: 1 },
    ],
  };

  test('is read again as it was, with ids that XML allows', () => {
    const written = writePnml(net);
    expect(written).toContain(`type="${standard}/ptnet"`);
    const again = read(written);
    expect(again.name).toBe(net.name);
    expect(again.places).toEqual([
      { id: 'P0_to_T0', name: 'with "quotes"\ufffd', tokens: 3, position: { x: 10, y: 20 } },
      { id: '_2', name: '_2', tokens: 0, position: { x: 100, y: 20 } },
    ]);
    expect(nodes(again).arcs).toEqual([
      ['P0_to_T0', 't', 2],
      ['t', '_2', 1],
    ]);
    expect(writePnml(again)).toBe(writePnml(read(writePnml(again))));
  });
});

test('an element named like a property of all objects is treated as any unknown one', () => {
  expect(() => read('<constructor/>')).toThrow('its root element is <constructor>');
  const net = read(inNet('<constructor/><place id="p"><toString/></place><transition id="t"/>'));
  expect(nodes(net).places).toEqual([['p', 0]]);
});
