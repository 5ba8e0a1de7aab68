// `troupe api-resources`: lists the served kinds with their names and short names.

import { KINDS } from '../../schemas/built-in-kinds.ts';
import { hasCode } from '../../schemas/errors.ts';
import { resourceOf } from '../../schemas/kind.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';

interface ApiResourcesOptions {
  readonly output?: string;
  readonly headers?: boolean;
  readonly namespaced?: string;
}

export const command: CommandDefinition<ApiResourcesOptions> = {
  declare(command) {
    command
      .argument('[args...]')
      .usage('[options]')
      .option('-o, --output <format>', 'output format: wide, name, json or yaml')
      .option('--namespaced <true|false>', 'list only namespaced (true) or cluster-scoped (false) kinds')
      .option('--no-headers', 'omit the header row')
      .addHelpText('after', ['', 'Examples:', '  troupe api-resources --namespaced=true -o name'].join('\n'));
  },
  async run(session, args, options) {
    if (args.length > 0) throw new UsageError(`unexpected arguments: [${args.join(' ')}]`, 'api-resources');
    const output = parseOutputFormat(options.output);
    const kinds = (await servedKinds(session))
      .filter(
        ({ namespaced }) => options.namespaced === undefined || String(namespaced) === options.namespaced,
      )
      .sort((left, right) => (left.plural < right.plural ? -1 : 1));
    if (output === 'name') for (const kind of kinds) session.print(qualifiedName(kind));
    else if (output === 'json' || output === 'yaml')
      session.io.stdout.write(documentText(toResourceList(kinds), output));
    else session.io.stdout.write(tableText(kinds, output === 'wide', options.headers !== false));
    return 0;
  },
};

/** Falls back to the built-in kinds if the cluster is unreachable. */
async function servedKinds(session: Session): Promise<Kind[]> {
  try {
    const { preferred } = await (await session.client()).kinds.refresh();
    return preferred.map((kind) => ({ ...kind, plural: resourceOf(kind) }));
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE', 'SETUP')) throw error;
    session.warn('Warning: the cluster is not reachable; showing the built-in kinds only');
    return [...KINDS];
  }
}

function qualifiedName({ plural, apiVersion }: Kind): string {
  return apiVersion.includes('/') ? `${plural}.${apiVersion.split('/')[0]}` : plural;
}

function tableText(kinds: readonly Kind[], wide: boolean, headers: boolean): string {
  const lines = kinds.map((kind) => {
    const { plural, shortNames, apiVersion, namespaced, categories } = kind;
    const row = [plural, shortNames.join(','), apiVersion, String(namespaced), kind.kind];
    return wide ? [...row, categories.join(',')] : row;
  });
  if (headers) {
    const named = ['NAME', 'SHORTNAMES', 'APIVERSION', 'NAMESPACED', 'KIND'];
    lines.unshift(wide ? [...named, 'CATEGORIES'] : named);
  }
  return alignRows(lines);
}

function toResourceList(kinds: readonly Kind[]) {
  const resources = kinds.map(
    ({ plural, singular, shortNames, apiVersion, namespaced, kind, categories }) => ({
      name: plural,
      singularName: singular,
      shortNames,
      apiVersion,
      namespaced,
      kind,
      categories,
    }),
  );
  return { apiVersion: 'v1', kind: 'APIResourceList', resources };
}
