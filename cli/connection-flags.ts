// The global NATS connection flags, named as in the `nats` command.
import { type Command, Option } from 'commander';
import type { ContextChoice } from '../daemon/context.ts';
import { shellWord } from '../daemon/printed-command.ts';

const FLAGS = [
  ['--context <name>', 'use this context of the nats command'],
  ['--creds <path>', 'NATS credentials file'],
  ['--nkey <path>', 'file with an NKey user seed'],
  ['--tlsca <path>', 'CA certificate of the NATS servers'],
  ['--tlscert <path>', 'TLS client certificate for NATS'],
  ['--tlskey <path>', 'private key of the TLS client certificate'],
  ['--tlsfirst', 'start TLS first, for NATS servers with handshake_first'],
  ['--js-domain <name>', 'JetStream domain that stores the cluster'],
  ['--js-api-prefix <subject>', 'prefix of an imported JetStream API'],
  ['--inbox-prefix <subject>', 'prefix of NATS reply subjects'],
] as const;

export function declareConnectionFlags(program: Command): void {
  for (const [flag, help] of FLAGS) program.option(flag, help);
}

/** The name of the first connection flag that was given. */
export function givenConnectionFlag(globals: ContextChoice): string | undefined {
  return FLAGS.map(([flag]) => new Option(flag)).find((option) => option.attributeName() in globals)?.long;
}

/** The connection flags for a printed command, each after a space. The login in a URL is left out. */
export function printedConnectionFlags(globals: ContextChoice): string {
  const server = globals.server?.replace(/(^|,)(\s*[a-z]+:\/\/)?[^,]*@/gi, '$1$2');
  const values: Record<string, unknown> = { ...globals, server };
  return ['--server <url>', '--user <name>', ...FLAGS.map(([flag]) => flag)]
    .map((flag) => new Option(flag))
    .map((option) => {
      const value = values[option.attributeName()];
      if (typeof value === 'string') return ` ${option.long} ${shellWord(value)}`;
      return value ? ` ${option.long}` : '';
    })
    .join('');
}
