/** Refuses the commands of operators. */
import { RingkeepError } from '../../../common/errors.ts';

/** Throws INVALID_ARGUMENT with the reason why a command cannot be carried out. */
export function refuse(text: string): never {
  throw new RingkeepError('INVALID_ARGUMENT', text);
}
