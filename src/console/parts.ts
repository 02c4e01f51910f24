/** The parts of the console and of the local dashboard. They start in this order, and close in reverse. */
import type { StartPart } from './part.ts';

export const parts: readonly StartPart[] = [];
