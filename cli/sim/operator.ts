// `troupe sim operator`: runs the user's operator under API faults and restarts, and prints what ended differently.
import type { Command } from 'commander';
import { shellWord } from '../../daemon/printed-command.ts';
import { readManifests, withNamespace, withNamespaces } from '../../lab/check/input.ts';
import { OPERATOR_FAULT_TYPES } from '../../lab/operator/faults.ts';
import type { OperatorStep } from '../../lab/operator/options.ts';
import type { OperatorReport } from '../../lab/operator/result.ts';
import { operatorOutcome } from '../../lab/operator/test-operator.ts';
import type { Outcome } from '../../lab/reports/test-error.ts';
import { reportParagraphs } from '../../lab/reports/text.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { declareVerdictFlags, deliver, EXIT_CODES_HELP, paragraphsText, prepareDelivery } from './deliver.ts';
import { durationFlag, firstSeed, integerFlag, type RunFlags } from './flags.ts';
import { localError } from './inputs.ts';

export interface OperatorFlags extends RunFlags {
  readonly step?: string[];
  readonly only?: string[];
  readonly ignore?: string[];
  readonly idle?: string;
  readonly settle?: string;
  readonly timeout?: string;
  readonly parallel?: string;
  readonly nodes?: string;
  readonly serviceAccount?: string;
}

const HELP = `
The operator gets KUBECONFIG, the same path in place of {kubeconfig} in its arguments, and a HOME whose
.kube/config is a copy of it.
Fault types: ${OPERATOR_FAULT_TYPES.slice(0, 6).join(', ')},
${OPERATOR_FAULT_TYPES.slice(6).join(', ')}.

${EXIT_CODES_HELP}

Examples:
  troupe sim operator -f crd.yaml -f sample.yaml -- node operator.js
  troupe sim operator -f app/ --step apply=v2.yaml --step delete=v2.yaml -- ./manager --kubeconfig {kubeconfig}`;

export function declareOperator(sim: Command): void {
  const command = sim
    .command('operator')
    .description('Run your operator under API faults and restarts, and compare the final states')
    .usage('[options] -- COMMAND [args...]')
    .argument('[command...]', "the operator's command line")
    .option(
      '-f, --filename <path>',
      'manifests to apply before the operator starts; may be repeated',
      collectRepeated,
    )
    .option('-R, --recursive', 'read directories recursively')
    .option(
      '--step <step>',
      'apply=PATH or delete=PATH, when the operator is idle; may be repeated',
      collectRepeated,
    )
    .option('--only <fault>', 'run only this fault type or fault ID; may be repeated', collectRepeated)
    .option(
      '--ignore <field>',
      'do not compare this Kind or Kind:field.path; may be repeated',
      collectRepeated,
    )
    .option(
      '--service-account <name>',
      "NAMESPACE/NAME whose permissions the operator gets, or none (default: from the manifests' bindings)",
    )
    .option('--seed <number>', 'seed of the faults and the clusters (default: 1)')
    .option('--idle <duration>', 'idle time that ends a step without a fault (default: 2s)')
    .option('--settle <duration>', 'idle time after which a state is final (default: 20s)')
    .option('--timeout <duration>', 'real time after which a step ends without a verdict (default: 5m)')
    .option('--parallel <number>', 'number of runs at a time (default: 4)')
    .option('--nodes <number>', 'number of simulated nodes (default: 1)')
    .option('--report <directory>', 'write HTML, JSON and JUnit reports to this directory')
    .option('-o, --output <format>', 'output format: json, junit or html');
  declareVerdictFlags(command).addHelpText('after', HELP);
}

/** Resolves to the exit code. */
export async function runOperator(
  session: Session,
  command: string[],
  flags: OperatorFlags,
): Promise<number> {
  if (command.length === 0)
    throw new UsageError("the operator's command is required after --", 'sim operator');
  await prepareDelivery(flags);
  const { io, clock } = session;
  const progress = new Progress(io.stderr, clock).step('reading manifests');
  let outcome: Outcome<OperatorReport>;
  try {
    const steps: OperatorStep[] = [];
    for (const step of flags.step ?? []) steps.push(await readStep(session, step, flags));
    const options = {
      command,
      manifests: namespacesFirst(await readObjects(session, flags.filename ?? [], flags)),
      steps,
      cluster: { nodes: integerFlag('nodes', flags.nodes, 0, 100) },
      seed: firstSeed(flags),
      serviceAccount: flags.serviceAccount,
      only: flags.only,
      ignore: flags.ignore,
      accept: flags.accept,
      strict: flags.strict,
      idleMs: durationFlag('idle', flags.idle),
      settleMs: durationFlag('settle', flags.settle),
      timeoutMs: durationFlag('timeout', flags.timeout),
      parallel: integerFlag('parallel', flags.parallel, 1, 64),
      signal: io.signal,
      onProgress: progress.update,
    };
    outcome = await operatorOutcome(options, (id, seed) => `add --seed ${seed} --only ${shellWord(id)}`);
  } catch (error) {
    throw flagError(error) ?? localError(error);
  } finally {
    progress.done();
  }
  const varying = outcome.result.varyingFields.map((field) => `Varies without faults: ${field}`);
  return deliver(session, outcome, flags, paragraphsText([varying, ...reportParagraphs(outcome.report)]));
}

async function readObjects(
  session: Session,
  paths: string[],
  { recursive }: RunFlags,
): Promise<KubeObject[]> {
  const { manifests, warnings } = await readManifests({ paths, recursive, sources: session.io.sources });
  for (const warning of warnings) session.warn(`Warning: ${warning}`);
  if (paths.length > 0 && manifests.length === 0) throw new UsageError(`no objects in ${paths.join(', ')}`);
  const { namespace } = session.globals;
  return manifests.map((one) => (namespace ? withNamespace(one, namespace) : (one.value as KubeObject)));
}

/** Adds missing Namespaces, and moves them and the definitions before the objects that need them. */
function namespacesFirst(objects: readonly KubeObject[]): KubeObject[] {
  const rank = ({ kind }: KubeObject) =>
    kind === 'Namespace' || kind === 'CustomResourceDefinition' ? 0 : 1;
  return withNamespaces(objects).sort((a, b) => rank(a) - rank(b));
}

async function readStep(session: Session, step: string, flags: RunFlags): Promise<OperatorStep> {
  const [, verb, path] = /^(apply|delete)=(.+)$/.exec(step) ?? [];
  if (!path)
    throw new UsageError(`invalid argument "${step}" for "--step" flag: must be apply=PATH or delete=PATH`);
  const objects = await readObjects(session, [path], flags);
  return verb === 'apply' ? { apply: objects } : { delete: objects };
}

/** Names the flag instead of the library's option. */
function flagError(error: unknown): UsageError | undefined {
  if (!hasCode(error, 'BAD_REQUEST')) return undefined;
  const { option, reason } = error.details;
  const [, name] = /^options\.(only|ignore|settle|timeout|serviceAccount)(?:Ms)?$/.exec(String(option)) ?? [];
  const flag = name?.replace('Account', '-account');
  return flag ? new UsageError(`invalid argument for "--${flag}" flag: ${reason}`) : undefined;
}
