/** The process of one fleet. Its arguments name the module and the class of that fleet. */
import process from 'node:process';
import { serveObject } from '../support/process-object.ts';
import type { FleetOptions } from './fleet.ts';

const [, , url = '', name = ''] = process.argv;
const Kind = Reflect.get(await import(url), name) as new (options: FleetOptions) => object;
serveObject((options: FleetOptions) => new Kind(options));
