/**
 * Outputs: what orders print on their nodes.
 *
 * Owns requests for parts of an output, and the sanitising of printed text. May call the client and plans.
 *
 * Guarantees:
 * - A node sends only output that a client is reading.
 * - A printed line cannot control a terminal or affect the text around it.
 */
export { OutputReader } from './output-reader.ts';
export type { OutputClient, Printed } from './output-reader.ts';
export { printedLine, printedLines } from './printed-text.ts';
