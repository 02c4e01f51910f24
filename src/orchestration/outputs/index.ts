/**
 * Outputs: what orders print on their nodes.
 *
 * Owns the reading of outputs and results from nodes, and the sanitising of printed text. May call the client and plans.
 *
 * Guarantees:
 * - A node sends only output that a client is reading.
 * - Reading writes nothing to the store.
 * - A printed line cannot control a terminal or affect the text around it.
 */
export { OutputReader } from './output-reader.ts';
export type { OutputPiece, Printed } from './output-reader.ts';
export type { OutputClient } from './parts.ts';
export { printedLine, printedLines } from './printed-text.ts';
