/** The part of `messages.ts` that a client needs: half of the generated code. */
import './protobuf.ts';

export { agent } from './generated/agent.js';
