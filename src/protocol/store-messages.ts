/** All generated messages, also those of the log and of the servers (`messages.log`, `messages.peer`). No client needs them. */
import './protobuf.ts';

export { futurestore as messages } from './generated/store-messages.js';
