/**
 * Re-exports the function that explains why keys have no value. `get` and `await` import this file only after an error, so that they start
 * without loading the operations module.
 */
export { explainMissingValue } from '../../orchestration/operations/index.ts';
