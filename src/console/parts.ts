/** The parts of the console and of the local dashboard. They start in this order, and close in reverse. */
import { startApi } from './api/part.ts';
import { startHistory } from './history/part.ts';
import { startNotifications } from './notifications/part.ts';
import type { StartPart } from './part.ts';

export const parts: readonly StartPart[] = [startHistory, startNotifications, startApi];
