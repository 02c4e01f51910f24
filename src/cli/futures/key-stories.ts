/** `get` and `await` load this only after an error, so that they start without the operations module. */
export { whyWithoutValue } from '../../orchestration/operations/index.ts';
