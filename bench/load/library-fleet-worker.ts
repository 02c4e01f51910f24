/** A process that runs agents with the client library for its parent. */
import { serveObject } from '../../test/support/process-object.ts';
import { LibraryFleet, type LibraryFleetOptions } from './library-fleet.ts';

serveObject((options: LibraryFleetOptions) => new LibraryFleet(options));
