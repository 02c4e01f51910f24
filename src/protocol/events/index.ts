/**
 * Events: the durable record of who started, approved, refused or cancelled a run.
 *
 * Owns their format, their keys, and which write leaves which event. The server that receives a write adds notes to its log command, and
 * the state machine turns them into events. So no writer can omit one, and a new kind of event needs no change in the log. May call
 * protocol and keys.
 *
 * Guarantees:
 * - An event has the revision of the change that it describes.
 * - An event contains only names: no value, parameter or reason.
 * - No client can write an event, a question, or another principal's answer.
 */
export * from './event.ts';
export * from './notes.ts';
export * from './reserved-keys.ts';
