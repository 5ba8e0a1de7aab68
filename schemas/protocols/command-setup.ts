// Gives an exec command a directory and variables, for which the CRI has no fields. A shell in the container reads them
// from the first line of its input, and then becomes the command. Values may be secrets, so they are not arguments,
// which admission webhooks and the node's process list would show.

const SCRIPT = 'IFS= read -r TROUPE_SETUP && eval "$TROUPE_SETUP" || exit 126; shift; exec "$@"';
/** `$1` is a newline, which the line itself cannot contain. */
const PREFIX = ['sh', '-c', SCRIPT, 'sh', '\n'];

export const VARIABLE_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

/** Returns the command to run, and the line to send first. The names in `env` must match {@link VARIABLE_NAME}. */
export function withSetup(
  command: readonly string[],
  cwd: string | undefined,
  env: Readonly<Record<string, string>>,
): { readonly command: readonly string[]; readonly line?: string } {
  const steps = Object.entries(env).map(([name, value]) => `export ${name}=${quoted(value)}`);
  if (cwd !== undefined) steps.unshift(`cd ${quoted(asOperand(cwd))}`);
  if (steps.length === 0) return { command };
  return { command: [...PREFIX, ...command], line: `${steps.join(' && ')}\n` };
}

/** The command that {@link withSetup} has wrapped, or undefined for any other. */
export function withoutSetup(command: readonly string[]): readonly string[] | undefined {
  return PREFIX.every((word, at) => command[at] === word) ? command.slice(PREFIX.length) : undefined;
}

/** The same path, in a form that no program takes for an option or for `-`. */
export function asOperand(path: string): string {
  return path.startsWith('-') ? `./${path}` : path;
}

function quoted(text: string): string {
  return `'${text.replace(/['\n]/g, (found) => (found === "'" ? `'\\''` : `'"$1"'`))}'`;
}
