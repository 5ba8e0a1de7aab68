// `troupe completion`: prints a shell's completion script. The scripts only ask the command for candidates
// (completion/candidates.ts), so a saved script stays valid after an upgrade. Candidates can be names that other users
// chose, so no script evaluates them.
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';

// Bash also splits words at = and :, so the script splits the line itself, and removes what bash does not replace.
const BASH = `_troupe() {
  local line=\${COMP_LINE:0:COMP_POINT} words word rest
  read -a words <<< "$line"
  [[ $line == *[[:space:]] ]] && words+=('')
  local typed=\${words[\${#words[@]} - 1]}
  local kept=\${typed%"$2"}
  COMPREPLY=()
  while IFS=$'\\t' read -r word rest; do
    COMPREPLY+=("$(printf %q "\${word#"$kept"}")")
  done < <(troupe __complete "\${words[@]:1}" 2>/dev/null)
}
complete -o default -F _troupe troupe`;

const ZSH = `#compdef troupe
_troupe() {
  local line word
  local -a candidates
  for line in \${(f)"$(troupe __complete "\${(@Q)words[2,CURRENT-1]}" "\${(Q)PREFIX}" 2>/dev/null)"}; do
    word=\${\${line%%$'\\t'*}//\\\\/\\\\\\\\}
    candidates+=("\${word//:/\\\\:}\${\${line#*$'\\t'}:+:\${line#*$'\\t'}}")
  done
  if (( $#candidates )); then _describe troupe candidates; else _files; fi
}
if [[ $funcstack[1] == _troupe ]]; then _troupe; else compdef _troupe troupe; fi`;

const FISH = `function __troupe_complete
    set -l words (commandline --current-process --tokenize --cut-at-cursor)
    set -l typed (commandline --current-token --cut-at-cursor | string unescape)
    set -l candidates (troupe __complete $words[2..-1] "$typed" 2>/dev/null)
    if set -q candidates[1]
        printf '%s\\n' $candidates
    else
        __fish_complete_path "$typed"
    end
end
complete --command troupe --no-files --arguments '(__troupe_complete)'`;

const SCRIPTS = new Map(Object.entries({ bash: BASH, zsh: ZSH, fish: FISH }));

const EXAMPLES = `
Examples:
  source <(troupe completion bash)    # in ~/.bashrc
  source <(troupe completion zsh)     # in ~/.zshrc, after compinit
  troupe completion fish > ~/.config/fish/completions/troupe.fish`;

export const command: CommandDefinition = {
  declare: (on) => on.argument('<shell>', 'bash, zsh or fish').addHelpText('after', EXAMPLES),
  async run(session, [shell = '']) {
    const script = SCRIPTS.get(shell);
    if (!script) throw new UsageError(`unknown shell "${shell}": use bash, zsh or fish`, 'completion');
    session.io.stdout.write(`${script}\n`);
  },
};
