// Which shared flags each command uses. The parser accepts them all before or after any command, so the help and the
// check of a command line both come from this table.
import type { Io } from '../io.ts';
import type { GlobalOptions } from '../session.ts';

export type SharedFlag = keyof GlobalOptions;

/** A parsed command line. */
export interface Invocation {
  readonly args: readonly string[];
  /** The command's own flags. */
  readonly options: Readonly<Record<string, unknown>>;
  readonly globals: GlobalOptions;
  readonly env: Io['env'];
}

export interface FlagUse {
  readonly uses: readonly SharedFlag[];
  /** Those of `uses` that have no effect on this command line, and the words that say when. */
  readonly except?: (line: Invocation) => false | readonly [flags: readonly SharedFlag[], when: string];
  /** Refused whatever their value. */
  readonly refuses?: readonly SharedFlag[];
  /** Ends the error for one of `refuses`. */
  readonly hint?: string;
  /** It stops, erases or replaces something, so it refuses a flag that names another target. */
  readonly isDestructive?: boolean;
  /**
   * It changes every namespace, and no argument says so, so it also refuses `--namespace`. Other commands only warn,
   * because a script may pass that flag to each, as with kubectl.
   */
  readonly changesAllNamespaces?: boolean;
  /** What it acts on, if the connection flags do not choose that. `context` is that of `--context-file`, if given. */
  readonly target?: 'directory' | 'context' | 'lab' | 'store';
  /** What it does on a computer that has no cluster, but a user's kubeconfig, which it cannot use. */
  readonly withoutCluster?: (line: Invocation) => 'refuses' | 'warns' | undefined;
}

export const NATS_FLAGS: readonly SharedFlag[] = [
  'context',
  'creds',
  'nkey',
  'tlsca',
  'tlscert',
  'tlskey',
  'tlsfirst',
  'jsDomain',
  'jsApiPrefix',
  'inboxPrefix',
];
const SERVER: readonly SharedFlag[] = ['server', 'user', ...NATS_FLAGS];
const CONNECTION: readonly SharedFlag[] = ['cluster', 'contextFile', ...SERVER];
const CLIENT: readonly SharedFlag[] = [...CONNECTION, 'requestTimeout'];
const ALL: readonly SharedFlag[] = [...CLIENT, 'namespace'];

const NONE: FlagUse = { uses: [] };
const CLUSTER_WIDE: FlagUse = { uses: CLIENT };
const NAMESPACED: FlagUse = {
  uses: ALL,
  except: ({ options }) => !!options.allNamespaces && [['namespace'], 'with --all-namespaces'],
};
const OFFLINE: FlagUse = { uses: [], refuses: NATS_FLAGS };
const NEEDS_CLUSTER: Partial<FlagUse> = { withoutCluster: () => 'refuses' };
/** It has work here all the same: a script may clean up before its first start. */
const LOCAL_ONLY: Partial<FlagUse> = { withoutCluster: () => 'warns' };
const LOCAL: FlagUse = { ...OFFLINE, ...NEEDS_CLUSTER, uses: ['cluster'], target: 'directory' };
const LAB: FlagUse = { ...OFFLINE, target: 'lab' };
const ADMINISTRATOR: FlagUse = {
  ...NEEDS_CLUSTER,
  uses: ['cluster', 'contextFile'],
  refuses: NATS_FLAGS,
  hint: 'use --context-file or --directory',
  target: 'context',
};
const KEYS: FlagUse = { ...ADMINISTRATOR, refuses: SERVER };
const MEMBER: FlagUse = {
  ...LOCAL,
  refuses: ['server', 'contextFile', ...NATS_FLAGS],
  hint: 'this command runs on a member',
};

const destructive = (use: FlagUse): FlagUse => ({ ...use, isDestructive: true });
const ofAllNamespaces = (use: FlagUse): FlagUse => ({ ...destructive(use), changesAllNamespaces: true });
const withNamespace = (use: FlagUse): FlagUse => ({ ...use, uses: [...use.uses, 'namespace'] });
const each = (names: readonly string[], use: FlagUse, prefix = ''): Record<string, FlagUse> =>
  Object.fromEntries(names.map((name) => [prefix + name, use]));

export const namesServer = ({ globals, env }: Invocation): boolean =>
  !!(globals.server || globals.context || env.TROUPE_SERVER);

/** By command, or by command and first argument. An action without a row has that of its command. */
export const FLAG_USES: Readonly<Record<string, FlagUse>> = {
  ...each(['get', 'describe', 'apply', 'create', 'expose', 'scale', 'rollout', 'patch'], NAMESPACED),
  ...each(['label', 'annotate', 'volume', 'logs', 'exec', 'attach', 'cp', 'port-forward'], NAMESPACED),
  ...each(['history', 'why', 'top', 'events', 'actor', 'delete'], NAMESPACED),
  ...each(['cordon', 'uncordon', 'drain', 'taint', 'image', 'api-resources'], CLUSTER_WIDE),
  'actor rollback': ofAllNamespaces(CLUSTER_WIDE),
  facts: {
    uses: ALL,
    except: ({ args }) => !args[0]?.includes('/') && [['namespace'], 'without the name of an object'],
  },
  dashboard: { uses: ALL, except: ({ options }) => !!options.replay && [CLIENT, 'with --replay'] },
  version: { uses: CLIENT, except: ({ options }) => !!options.client && [CLIENT, 'with --client'] },

  up: {
    uses: ['cluster', ...SERVER],
    except: (line) => !namesServer(line) && [['user'], 'without --server'],
  },
  ...each(['stop', 'down'], ofAllNamespaces({ ...LOCAL, ...LOCAL_ONLY })),
  'systemd-unit': LOCAL,
  doctor: { uses: CONNECTION },
  backup: {
    uses: CONNECTION,
    except: ({ args }) => args.length > 1 && [['contextFile', ...SERVER], 'with "verify"'],
    withoutCluster: ({ args }) => (args.length > 1 ? undefined : 'refuses'),
  },
  restore: destructive({
    uses: ALL,
    except: ({ globals }) => globals.namespace === undefined && [['requestTimeout'], 'without --namespace'],
    target: 'store',
    withoutCluster: ({ globals }) => (globals.namespace === undefined ? 'warns' : undefined),
  }),

  ...each(['keys', 'kubeconfig list'], KEYS),
  ...each(['keys rotate', 'keys retire', 'kubeconfig revoke'], destructive(KEYS)),
  kubeconfig: { ...ADMINISTRATOR, refuses: [] },
  'kubeconfig create': withNamespace(KEYS),
  ...each(['token', 'credential'], ADMINISTRATOR),
  ...each(['token delete', 'credential revoke'], destructive(ADMINISTRATOR)),
  'credential create': withNamespace(ADMINISTRATOR),

  member: MEMBER,
  'member remove': destructive(MEMBER),
  'member reset': ofAllNamespaces(MEMBER),
  host: { ...OFFLINE, ...NEEDS_CLUSTER, uses: ['cluster', 'contextFile'] },
  'host join': { ...OFFLINE, uses: ['cluster'] },
  node: { ...NEEDS_CLUSTER, uses: CONNECTION },
  'node join': { uses: ['cluster', ...SERVER] },
  nats: NONE,
  'nats create': { uses: ['cluster'] },
  'nats context': { ...NEEDS_CLUSTER, uses: CONNECTION },

  lab: LAB,
  'lab up': { ...OFFLINE, uses: ['cluster'] },
  'lab run': destructive({ ...LAB, uses: ['cluster', 'namespace'] }),
  'lab down': ofAllNamespaces(LAB),
  ...each(['kill', 'pause', 'cut', 'slow', 'disk', 'clock'], destructive(LAB), 'lab '),
  sim: NONE,
  ...each(['sim check', 'sim operator'], withNamespace(NONE)),
  'sim run': {
    uses: ALL,
    except: ({ options }) => !options.fromCluster && [CLIENT, 'without --from-cluster'],
  },
  'sim nats': { uses: [], refuses: ALL, hint: 'each run starts its own nats-server' },
  ...each(['init', 'demo'], OFFLINE),
  completion: NONE,
};

/** True if the command line only sends requests to the API, so that a user's kubeconfig can serve it. */
export function isClientCommand(command: string, line: Invocation): boolean {
  const use = FLAG_USES[rowName(command, line.args[0])];
  const [excepted] = use?.except?.(line) || [];
  return !!use?.uses.includes('requestTimeout') && !excepted?.includes('requestTimeout');
}

/** The key in `FLAG_USES` of a command with this first argument. */
export function rowName(command: string, action: string | undefined): string {
  return Object.hasOwn(FLAG_USES, `${command} ${action}`) ? `${command} ${action}` : command;
}
