/** The generated messages, loaded after protobufjs is configured. */
import './protobuf.ts';

export { futurestore as messages } from './generated/messages.js';
