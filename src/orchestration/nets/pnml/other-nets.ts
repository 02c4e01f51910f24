/** The names of formats and elements that do not belong to place/transition nets. */

/** Unsupported kinds of nets, recognised by a word in their type URI. */
export const unsupportedNetKinds: readonly (readonly [RegExp, string])[] = [
  [/symmetric/i, 'a symmetric net, which has colours'],
  [/hlpng|highlevel|high-level|colou?red/i, 'a high-level net, which has colours'],
  [/stochastic|gspn/i, 'a stochastic net'],
  // TINA gives all its nets the type `tpn`, so those are refused only if a transition has a time limit.
  [/timed|tapn|(?<!tina\/)tpn/i, 'a timed net'],
];

/** Files of other tools, by their outermost element. */
export const unsupportedFormats: ReadonlyMap<string, string> = new Map([
  ['workspaceElements', 'a CPN Tools net, which has colours'],
  ['project', 'a GreatSPN project'],
  ['document', 'a PNEditor net'],
  ['Snoopy', 'a Snoopy net'],
  ['specificationSet', 'a YAWL workflow'],
  ['definitions', 'a BPMN diagram'],
  ['epml', 'an event-driven process chain'],
]);

/** Elements below a node or an arc that only other kinds of nets have. */
export const unsupportedLabels: ReadonlyMap<string, string> = new Map([
  ['hlinitialMarking', 'only high-level nets have such markings'],
  ['hlinscription', 'only high-level nets have such inscriptions'],
  ['condition', 'only high-level nets have such conditions'],
  ['declaration', 'only high-level nets have declarations'],
]);

export const unsupportedArcs: ReadonlyMap<string, string> = new Map([
  ['inhibitorArc', 'an inhibitor arc'],
  ['transportArc', 'a transport arc of a timed net'],
  ['inputArc', 'an arc of a timed net'],
  ['outputArc', 'an arc of a timed net'],
]);
