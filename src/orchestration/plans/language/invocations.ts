/** Finds the programs in a simple command, also behind wrappers: `sudo -u app timeout 60 ssh db1` runs sudo, timeout and ssh. */
import { programMatcher, wrappers } from './programs.ts';

export interface Invocation {
  /** Without quotes. It may have a directory. */
  readonly program: string;
  readonly arguments: readonly string[];
}

export interface Invocations {
  /** From the outermost inwards. A word that is either an option's value or a program is included. */
  readonly invocations: readonly Invocation[];
  /** The shell, env or sudo would read `NAME=…` as an assignment, if it were the next word. */
  readonly acceptsAssignment: boolean;
}

/** `NAME=` or `NAME+=` */
export const assignment = /^[A-Za-z_]\w*\+?=/;
const keyword = /^(?:[!{]|if|then|else|elif|do|while|until)$/;

/** sshpass is here only for the sake of its ssh. */
const isWrapper = programMatcher(`${wrappers} sshpass`);
/** One word precedes the program, such as the duration for `timeout`. */
const takesOperand = programMatcher('timeout chrt taskset flock chroot');
const isEnv = programMatcher('env');
const isSudo = programMatcher('sudo');

/** For most wrappers, any option could have a value. That errs towards finding one program too many. */
const mayTakeValue = (wrapper: string, option: string): boolean => {
  if (isEnv(wrapper)) return /^(?:-[a-z]*[uCa]|--(?:unset|chdir|argv0))$/.test(option);
  if (isSudo(wrapper))
    return /^(?:-[AbEHiknPSs]*[CDghpRrTtUu]|--(?:close-from|chdir|group|host|prompt|chroot|role|command-timeout|type|other-user|user))$/.test(
      option,
    );
  return /^-(?:[A-Za-z]+|-[\w-]+)$/.test(option);
};

/** `words` are as written, with their quotes. */
export const invocationsIn = (words: readonly string[]): Invocations => {
  const invocations: Invocation[] = [];
  let wrapper: string | undefined;
  let expects: 'program' | 'operand' | 'arguments' = 'program';
  for (const [index, written] of words.entries()) {
    const word = written.replaceAll(/["'\\]/g, '');
    if (expects === 'arguments') {
      // `docker exec CONTAINER` and `find -exec` start a program in the middle of their arguments.
      if (word !== 'exec' && word !== '-exec') continue;
      wrapper = word;
      expects = word === 'exec' ? 'operand' : 'program';
      continue;
    }
    if (assignment.test(word) || word.startsWith('-') || keyword.test(written)) continue;
    invocations.push({ program: word, arguments: words.slice(index + 1) });
    if (isWrapper(word)) {
      wrapper = word;
      expects = takesOperand(word) ? 'operand' : 'program';
    } else if (wrapper === undefined || !mayTakeValue(wrapper, words[index - 1] ?? ''))
      expects = expects === 'operand' ? 'program' : 'arguments';
  }
  const readsAssignments = wrapper === undefined || wrapper === 'time' || isEnv(wrapper) || isSudo(wrapper);
  return { invocations, acceptsAssignment: expects === 'program' && readsAssignments };
};
