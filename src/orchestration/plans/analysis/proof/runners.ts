/**
 * Programs, options, variables and parameters that are known to turn data into code. A published plan must not pass them a value that
 * its requester chooses freely. These lists cannot be complete, so the publisher is also shown everything else that gets such a value.
 */
import {
  anyOf,
  languages,
  programMatcher,
  shells,
  unmistakableWrappers,
  wrappers,
} from '../../language/index.ts';

/** Programs that run a script file, and pass the remaining arguments to it. */
const interpreters = `${shells} ${languages}`;

/** Programs that run their arguments even when they are not the command's first word, like `sh` in `docker exec web sh -c`. */
const launchers = `${interpreters} ${unmistakableWrappers} su ssh eval`;

/** Programs and shell builtins that can run or act on their arguments when they are the command's first word. */
const runners = `${launchers} ${wrappers}
  \\. source cd pushd trap alias hash set unset export readonly local declare typeset read getopts let for case select function coproc
  start-stop-daemon sg script screen
  tmux at batch crontab parallel gdb find [gmn]?awk sed ed ex vim? make npx bundle rake psql mysql mariadb sqlite3 mongo(?:sh)?
  redis-cli puppet bolt futurestore ansible(?:-playbook)? salt(?:-call)? systemctl service`;

export const isInterpreter = programMatcher(interpreters);
export const isLauncher = programMatcher(launchers);
export const isRunner = programMatcher(runners);

const codeOptionEndings = 'exec|execute|execdir|command|cmd|eval|script|program|shell|rsh|pack|entrypoint';
/** An option whose last word is one of those endings, such as `-exec` or `--upload-pack`. */
const longCodeOption = new RegExp(`^--?(?:[a-z]+-)*(?:${codeOptionEndings})$`);

export const isCodeOption = (word: string): boolean =>
  word === '-c' || word === '-e' || longCodeOption.test(word);

const codeVariables = anyOf(`
  \\w*PATH IFS ENV BASH\\w* SHELL\\w* PS4 HOME TMPDIR LD_\\w* \\w*OPTIONS \\w*OPTS? \\w*FLAGS \\w*LIB \\w*PAGER \\w*EDITOR VISUAL
  (?:\\w*_)?(?:COMMAND|CMD|SCRIPT|ASKPASS|PROXY|CONFIG|RSH) GIT_(?:SSH|EXEC|CONFIG|DIR|EXTERNAL)\\w*
  PYTHON(?:HOME|STARTUP|INSPECT|WARNINGS) PERL5\\w* GEM_\\w* BUNDLE_\\w* FACTER\\w* FUTURESTORE_\\w*`);

/** Whether the environment variable affects which code a program loads or runs. */
export const isCodeVariable = (name: string): boolean => codeVariables.test(name);

const codeWords = anyOf(`
  commands? cmds? scripts? code exec shell eval onlyif unless program executable interpreter args arguments options opts flags
  manifests? class(?:es)? tasks? plans? resources? query sql content template source environment env tags`);

/** Puppet accepts these on every class. They control how and when it is applied. */
const metaparameters = anyOf('alias audit before loglevel noop notify require schedule stage subscribe tag');

/** Splits a name in snake_case, kebab-case or camelCase. */
const wordsOf = (name: string): string[] => name.split(/[_-]|(?<=[a-z])(?=[A-Z])/);

/**
 * Whether a parameter of a class or task, or a key inside one, looks like code: `command`, `pre_install_script`, or a
 * metaparameter.
 */
export const isCodeParameter = (name: string): boolean =>
  metaparameters.test(name) || wordsOf(name).some((word) => codeWords.test(word));

const codeModules = anyOf(
  'exec shell command script bolt_shim apply_helpers puppet_conf puppet_agent package service',
);

/** A task or class whose purpose is to run, install or configure what its parameters name, such as `package` or `mysql::sql`. */
export const isCodeModule = (name: string): boolean => {
  const parts = name.replace(/^::/, '').split('::');
  const moduleName = parts[0] ?? '';
  const lastPart = parts.at(-1) ?? '';
  return codeModules.test(moduleName) || ['exec', 'shell', 'command', 'eval', 'sql'].includes(lastPart);
};
