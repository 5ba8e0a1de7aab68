// `troupe create`: creates objects from manifest files, or generates a Namespace, ConfigMap, Secret, Service,
// Deployment, Job or CronJob from flags.
import type { KubeObject } from '../../schemas/object.ts';
import { type CommandDefinition, captureArgsAfterDash, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { Io } from '../io.ts';
import { generateService, type ServiceFlags } from '../services/generate.ts';
import type { Session } from '../session.ts';
import {
  generateConfigMap,
  generateDockerSecret,
  generateGenericSecret,
  generateTlsSecret,
  type ValueOptions,
} from '../values.ts';
import { type DeploymentFlags, generateDeployment } from '../workloads/generate-deployment.ts';
import { generateCronJob, generateJob, type JobFlags } from '../workloads/generate-job.ts';
import { createGenerated, declareWriteFlags, type WriteCommandOptions, writeManifests } from './apply.ts';

type CreateOptions = ValueOptions & ServiceFlags & DeploymentFlags & JobFlags;
type ObjectGenerator = (
  name: string,
  options: CreateOptions,
  io: Io,
  session: Session,
) => Promise<KubeObject>;

const SECRETS: Readonly<Record<string, ObjectGenerator>> = {
  generic: generateGenericSecret,
  tls: generateTlsSecret,
  'docker-registry': generateDockerSecret,
};

export const command: CommandDefinition<WriteCommandOptions & CreateOptions> = {
  declare(command) {
    declareWriteFlags(command)
      .usage(
        '-f FILENAME | (namespace | configmap) NAME | secret (generic | tls | docker-registry) NAME | ' +
          'service (clusterip | nodeport | loadbalancer | externalname) NAME | ' +
          '(deployment | job | cronjob) NAME --image=IMAGE [options] [-- COMMAND ARGS...]',
      )
      .option('--from-literal <key=value>', 'key and literal value; may be repeated', collectRepeated)
      .option(
        '--from-file <[key=]path>',
        'a file, or all files of a directory; may be repeated',
        collectRepeated,
      )
      .option('--from-env-file <path>', 'file of NAME=value lines; may be repeated', collectRepeated)
      .option('--type <type>', 'type of a generic secret')
      .option('--cert <path>', 'certificate of a tls secret, PEM')
      .option('--key <path>', 'private key of a tls secret, PEM')
      .option('--docker-server <server>', 'registry of a docker-registry secret')
      .option('--docker-username <name>', 'registry username')
      .option('--docker-password <password>', 'registry password; visible to other users of this machine')
      .option('--docker-email <email>', 'registry email address')
      .option('--tcp <port[:target]>', 'service port and target port; may be repeated', collectRepeated)
      .option('--node-port <port>', 'node port of a nodeport service')
      .option('--clusterip <address>', 'cluster IP of a clusterip service, or None for a headless service')
      .option('--external-name <name>', 'DNS name that an externalname service points to')
      .option('--image <image>', 'container image; may be repeated for a deployment', collectRepeated)
      .option('-r, --replicas <count>', 'replica count of a deployment (default: 1)')
      .option('--port <port>', 'container port of a deployment')
      .option('--from <cronjob/name>', "create the job from this cronjob's template")
      .option('--schedule <schedule>', 'cron schedule, such as "0 3 * * *"')
      .option('--restart <policy>', "restart policy of a cronjob's pods: OnFailure (default) or Never")
      .hook('preAction', captureArgsAfterDash)
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Create a pod using the data in pod.yaml',
          '  troupe create -f pod.yaml',
          '',
          '  # Create a namespace',
          '  troupe create namespace shop',
          '',
          '  # Create a config map from a literal and a file',
          '  troupe create configmap settings --from-literal=mode=fast --from-file=app.conf',
          '',
          '  # Print a secret instead of storing it',
          '  troupe create secret generic login --from-file=password --dry-run=client -o yaml',
          '',
          '  # Create a deployment of three pods',
          '  troupe create deployment web --image=nginx --replicas=3',
          '',
          '  # Create a job that runs one command',
          '  troupe create job sum --image=busybox -- expr 1 + 1',
          '',
          '  # Create a nightly cronjob, and run it once now',
          '  troupe create cronjob nightly --image=busybox --schedule="0 3 * * *" -- date',
          '  troupe create job now --from=cronjob/nightly',
          '',
          '  # Create a service for the pods labelled app=web, from port 80 to target port 8080',
          '  troupe create service clusterip web --tcp=80:8080',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const [word, ...rest] = args.slice(0, args.length - (options.argsAfterDash?.length ?? 0));
    if (word === undefined) return writeManifests(session, args, options, 'create');
    if (options.filename) throw new UsageError(`Unexpected args: [${args.join(' ')}]`, 'create');
    const { generate, names } = findGenerator(word, rest);
    if (names.length !== 1) throw new UsageError(`exactly one NAME is required, got ${names.length}`);
    await createGenerated(session, await generate(names[0]!, options, session.io, session), options);
    return 0;
  },
};

function findGenerator(
  word: string,
  rest: readonly string[],
): { generate: ObjectGenerator; names: readonly string[] } {
  if (['namespace', 'namespaces', 'ns'].includes(word))
    return {
      generate: async (name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }),
      names: rest,
    };
  if (['configmap', 'configmaps', 'cm'].includes(word)) return { generate: generateConfigMap, names: rest };
  if (['deployment', 'deployments', 'deploy'].includes(word))
    return { generate: async (name, options) => generateDeployment(name, options), names: rest };
  if (['job', 'jobs'].includes(word))
    return { generate: (name, options, _io, session) => generateJob(name, options, session), names: rest };
  if (['cronjob', 'cronjobs', 'cj'].includes(word))
    return { generate: async (name, options) => generateCronJob(name, options), names: rest };
  if (['service', 'services', 'svc'].includes(word)) {
    const [type = '', ...names] = rest;
    if (type === '')
      throw new UsageError('a service must be clusterip, nodeport, loadbalancer or externalname', 'create');
    return { generate: async (name, options) => generateService(type, name, options), names };
  }
  if (word !== 'secret' && word !== 'secrets') {
    throw new UsageError(`Unexpected args: [${[word, ...rest].join(' ')}]`, 'create');
  }
  const [kind = '', ...names] = rest;
  const generate = Object.hasOwn(SECRETS, kind) ? SECRETS[kind] : undefined;
  if (!generate) throw new UsageError('a secret must be generic, tls or docker-registry', 'create');
  return { generate, names };
}
