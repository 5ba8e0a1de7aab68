// Rewrites a command line for kubectl, if it has a verb, an output format or a dry run that only kubectl has.
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import {
  contextPath,
  DEFAULT_CLUSTER,
  defaultStateDirectory,
  isKubeconfig,
  readContextText,
} from '../daemon/context.ts';
import { shellWord } from '../daemon/printed-command.ts';
import { orElse } from '../schemas/errors.ts';
import { adminKubeconfigPath } from './access/admin-kubeconfig.ts';
import { readCommandLine } from './command-line.ts';
import { givenConnectionFlag } from './connection-flags.ts';
import type { Io } from './io.ts';
import { hasIssuedKubeconfig, selectsCluster } from './kubeconfig-choice.ts';
import type { GlobalOptions } from './session.ts';

const list = (...lines: string[]): string[] => lines.join(' ').split(' ');

/** By the command that they follow. */
const KUBECTL_VERBS: Readonly<Record<string, readonly string[]>> = {
  troupe: list(
    'api-versions auth autoscale certificate cluster-info config debug diff edit explain kustomize proxy',
    'replace run set wait',
  ),
  apply: list('edit-last-applied set-last-applied view-last-applied'),
  create: list(
    'clusterrole clusterrolebinding ingress ing poddisruptionbudget pdb priorityclass pc',
    'quota resourcequota role rolebinding serviceaccount sa token',
  ),
};
/** The commands of both programs that print objects in kubectl. */
const PRINTING_COMMANDS = list('annotate apply create events expose get label patch rollout scale taint');
const KUBECTL_FORMATS = list(
  'go-template go-template-file jsonpath jsonpath-as-json jsonpath-file kyaml template templatefile',
);
/** The global flags that mean the same to kubectl. The others select the cluster, as the kubeconfig does. */
const SHARED_FLAGS = list('--namespace --request-timeout');
const SECRET_FLAGS = list('--docker-password --from-literal --password --token');

/** Text to append to a usage error, or undefined if kubectl would not help. */
export function kubectlAdvice(program: Command, argv: readonly string[], env: Io['env']): string | undefined {
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length;
  const words = argv.slice(0, end);
  const { command, operands } = readCommandLine(program, words);
  const isVerb = KUBECTL_VERBS[command.name()]?.includes(operands[0] ?? '');
  if (!isVerb && !lacksFormat(command, words) && !lacksDryRun(command, words)) return undefined;
  const path = orElse(undefined, () =>
    kubeconfigOf(program.opts<GlobalOptions>(), command.opts().directory, env),
  );
  const args = [...kubectlWords(program, command, words), ...argv.slice(end).map(quoted)];
  const heading = path ? 'Use kubectl for this' : 'Use kubectl for this, with a kubeconfig of that cluster';
  return `\n\n${heading}:\n\tkubectl --kubeconfig ${shellWord(path ?? 'FILE')} ${args.join(' ')}`;
}

function lacksDryRun(command: Command, words: readonly string[]): boolean {
  if (command.parent?.parent || !['delete', 'scale'].includes(command.name())) return false;
  return words.some((word) => /^--dry-run(=|$)/.test(word));
}

function lacksFormat(command: Command, words: readonly string[]): boolean {
  if (command.parent?.parent || !PRINTING_COMMANDS.includes(command.name())) return false;
  const format = /\0(?:-o[\0=]?|--output[\0=])([a-z-]+)/.exec(words.join('\0'))?.[1] ?? '';
  if (/^custom-columns(-file)?$/.test(format)) return command.name() === 'get';
  if (/^(json|yaml|name)$/.test(format)) return !command.options.some(({ long }) => long === '--output');
  return KUBECTL_FORMATS.includes(format);
}

/**
 * Undefined for a cluster on other computers. The advice has the path itself, because after a failed `$(…)` kubectl
 * would act on the user's default cluster.
 */
function kubeconfigOf(
  globals: GlobalOptions,
  directory: string | undefined,
  env: Io['env'],
): string | undefined {
  if (globals.server || env.TROUPE_SERVER || givenConnectionFlag(globals)) return undefined;
  const given = directory ?? globals.contextFile;
  // The directory of an embedded cluster has no kubeconfig.
  if (given && (directory || statSync(given, { throwIfNoEntry: false })?.isDirectory()))
    return [adminKubeconfigPath(given)].find((path) => existsSync(path));
  if (globals.contextFile)
    return isKubeconfigFile(globals.contextFile)
      ? globals.contextFile
      : adminKubeconfigPath(dirname(globals.contextFile));
  if (!selectsCluster(globals, env) && hasIssuedKubeconfig(env)) return undefined;
  const cluster = globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
  if ((env.NATS_URL || env.NATS_CONTEXT) && !existsSync(contextPath(cluster, env))) return undefined;
  return adminKubeconfigPath(defaultStateDirectory(cluster, env));
}

const isKubeconfigFile = (path: string) => orElse(false, () => isKubeconfig(readContextText(path)));

/** Quotes the words for a shell, without Troupe's own flags and with a placeholder for each secret. */
function kubectlWords(program: Command, command: Command, words: readonly string[]): string[] {
  const isOfSecret = words.some((word) => /^secrets?(\/|$)/i.test(word));
  const secretFlags = isOfSecret ? [...SECRET_FLAGS, '-p', '--patch'] : SECRET_FLAGS;
  const options = [...program.options, ...command.options.filter(({ long }) => long === '--directory')];
  const printed: string[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!;
    const flag = /^(--[^=]+|-.)/.exec(word)?.[0] ?? '';
    const own = options.find(
      ({ short, long }) =>
        (long === flag || (short === flag && flag.startsWith('--'))) && !SHARED_FLAGS.includes(flag),
    );
    const isSecret = secretFlags.includes(flag);
    if (!own) printed.push(isSecret ? `${flag}=<value>` : quoted(word));
    if ((isSecret || own?.required) && word === flag) at++;
  }
  return printed;
}

function quoted(word: string): string {
  return /^[\w-][\w./:=,-]*$/.test(word) ? word : shellWord(word);
}
