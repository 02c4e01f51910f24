/**
 * Shell scripts that ask `futurestore` for completions. They list no commands, so an installed script works with every later
 * version.
 *
 * Each script passes the words up to the cursor to `futurestore complete-words`. That prints one `WORD<tab>DESCRIPTION` line for each
 * completion, or a line with only a tab to ask for the shell's own completion of paths.
 */

/** Bash shows no descriptions, so each line is cut at its tab. `compopt -o default` turns on the completion of paths. */
const bash = `# futurestore completion bash
_futurestore() {
  local word
  COMPREPLY=()
  while IFS= read -r word; do
    word=\${word%%$'\\t'*}
    if [[ -n $word ]]; then COMPREPLY+=("$word"); else compopt -o default 2>/dev/null; fi
  done < <(futurestore complete-words -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -F _futurestore futurestore
`;

/** The long expansion turns each line into `WORD:DESCRIPTION` for `_describe`, and escapes any colons in WORD. */
const zsh = `#compdef futurestore
# futurestore completion zsh
_futurestore() {
  local line
  local -a described
  while IFS= read -r line; do
    if [[ $line == $'\\t' ]]; then _files; else described+=("\${\${line%%$'\\t'*}//:/\\\\:}:\${line#*$'\\t'}"); fi
  done < <(futurestore complete-words -- "\${(@)words[2,CURRENT]}" 2>/dev/null)
  (( \${#described} )) && _describe futurestore described
}
(( \${+functions[compdef]} )) || { autoload -Uz compinit && compinit }
compdef _futurestore futurestore
`;

/** Fish accepts the lines as they are. `__futurestore_path` deliberately does not exist: fish completes paths for an unknown command. */
const fish = `# futurestore completion fish
function __futurestore_words
    set -l typed (commandline -opc)[2..] (commandline -ct)
    # Without a word under the cursor, the last one is empty.
    test (commandline -ct | count) -eq 0; and set -a typed ''
    for line in (futurestore complete-words -- $typed 2>/dev/null)
        if test "$line" = \\t
            # As for a command that fish does not know: so ~, variables, quotes and backslashes keep their meaning.
            complete -C "__futurestore_path $typed[-1]"
        else
            echo $line
        end
    end
end
complete -c futurestore -f -a '(__futurestore_words)'
`;

export const completionScripts = { bash, zsh, fish } as const;
