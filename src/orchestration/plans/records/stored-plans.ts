/** The JSON fields of a plan that is stored as text: in a schedule, a publication or a signature. */
import { dictionary, segment, strictObject, text } from '../../../protocol/schemas/index.ts';
import { taskDescription } from './tasks.ts';

export const storedPlanFields = {
  plan: segment,
  files: dictionary(strictObject({ file: text, text })),
  tasks: dictionary(taskDescription),
};
