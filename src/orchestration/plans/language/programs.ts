/** Programs that run other programs. Both the quoting of parameters and the proofs of published plans use these lists. */

/** Takes regular expressions separated by whitespace, and matches a whole word in any case: 'ed vim?' gives /^(?:ed|vim?)$/i. */
export const anyOf = (patterns: string): RegExp =>
  new RegExp(`^(?:${patterns.trim().split(/\s+/).join('|')})$`, 'i');

/** Builds a test for a command's word that ignores the directory, so `/bin/sh` counts as `sh`. */
export const programMatcher = (patterns: string): ((word: string) => boolean) => {
  const names = anyOf(patterns);
  return (word) => names.test(word.slice(word.lastIndexOf('/') + 1));
};

export const shells = 'sh ash bash dash ksh mksh zsh csh tcsh fish pwsh tclsh';

/** The interpreters of other languages, perhaps with a version, as in `python3.12`. */
export const languages = '(?:python|perl|ruby|php|lua)[\\d.]* node nodejs';

/** The wrappers whose names are rarely anything else, even among another program's arguments. */
export const unmistakableWrappers = 'sudo doas runuser pkexec setpriv exec xargs chroot nsenter';

/** Programs whose arguments, after their own options, are another program and its arguments. */
export const wrappers = `${unmistakableWrappers} command builtin
  env nice ionice chrt taskset time timeout nohup setsid stdbuf flock watch unshare systemd-run busybox strace`;
