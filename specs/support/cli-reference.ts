// Generates the CLI reference from the output of `--help`: an index, and one page per command group.
import { groupCommands } from '../../cli/help-groups.ts';
import { FLAG_USES } from '../../cli/shared-flags/uses.ts';
import { COMMANDS } from '../../cli/table.ts';
import { type Pages, table } from './reference.ts';

/** Returns the output of `troupe <command> --help`. */
type Help = (command: string) => Promise<string>;

const fenced = (text: string): string => `\`\`\`text\n${text.trim()}\n\`\`\`\n`;

async function commandSection(command: string, help: Help): Promise<string> {
  const text = (await help(command)).replace(/^Global Options:\n(.+\n)+\n?/gm, '');
  const sections = [`## troupe ${command}\n\n${fenced(text)}`];
  const verbs = /^Commands:\n(.+\n)+/m.exec(text)?.[0].match(/(?<=^ {2})\S+/gm) ?? [];
  for (const verb of verbs) sections.push(await commandSection(`${command} ${verb}`, help));
  return sections.join('\n');
}

function unusedOptions(): string {
  const commandsWith = (trait: 'isDestructive' | 'changesAllNamespaces') =>
    Object.keys(FLAG_USES)
      .filter((name) => FLAG_USES[name]![trait])
      .sort()
      .map((name) => `\`${name}\``)
      .join(', ');
  return [
    '### Confirmation\n',
    'A command that asks for confirmation first names what it would destroy or change. Without a terminal, it then fails, unless you pass `--yes`.\n',
    '### Options that a command does not use\n',
    'A command warns about a global option that it does not use, and continues. Some commands that never connect with the NATS options,',
    'such as `--creds`, refuse those. Only options on the command line count, not environment variables or the settings of a context.\n',
    'These commands stop, erase or replace something, so they refuse an unused option that names another target, before they act:',
    `${commandsWith('isDestructive')}.\n`,
    `These change every namespace, so they refuse \`--namespace\`: ${commandsWith('changesAllNamespaces')}.\n`,
    '`--cluster`, `--server` and `--context-file` are accepted if they name the cluster that the command acts on. They are compared with the files',
    'in its state directory, and host names are not resolved.\n',
    'As in kubectl, `--namespace` has no effect with `--all-namespaces`, or on a cluster-scoped kind. `delete --all` refuses it for such a kind.\n',
  ].join('\n');
}

export async function cliReference(help: Help): Promise<Pages> {
  const pages: Pages = {};
  const index = ['# Command line\n'];
  for (const [heading, rows] of groupCommands(COMMANDS)) {
    const path = `cli/${heading.toLowerCase().replaceAll(' ', '-')}.md`;
    const sections = [
      `# ${heading}\n\nA command's \`--help\` also lists the [global options](../cli.md#global-options) that it uses.\n`,
    ];
    for (const { name } of rows) sections.push(await commandSection(name, help));
    pages[path] = sections.join('\n');
    const links = rows.map(({ name, summary }) => [`[${name}](${path}#troupe-${name})`, summary]);
    index.push(`## ${heading}\n\n${table(['Command', 'Description'], links)}`);
  }
  index.push(`## Global options\n\n${fenced(/^Options:\n(.+\n)+/m.exec(await help(''))![0])}`);
  index.push(unusedOptions());
  return { ...pages, 'cli.md': index.join('\n') };
}
