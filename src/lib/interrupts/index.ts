/** Bounds synchronous work whose duration a user's input decides, such as matching a regular expression. */
export { boundedMatching, matchingMsMax, untrustedRegExp } from './bounded-matching.ts';
export { withinTime } from './time-limit.ts';
