// `troupe expose`: creates a Service for an existing pod, workload or Service.
import type { KubeObject } from '../../schemas/object.ts';
import { type CommandDefinition, collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { forEachManifest } from '../manifests.ts';
import { clientPath, parseSelections } from '../resources.ts';
import { type ExposeFlags, generateExposingService } from '../services/expose.ts';
import { createGenerated, type WriteCommandOptions } from './apply.ts';

export const command: CommandDefinition<WriteCommandOptions & ExposeFlags> = {
  declare(command) {
    command
      .argument('[resources...]', 'KIND NAME or KIND/NAME: a pod, deployment, replica set or service')
      .usage('(-f FILENAME | KIND NAME | KIND/NAME) [--port=port] [--protocol=TCP|UDP|SCTP] [options]')
      .option('-f, --filename <file>', 'manifest of the resource to expose; may be repeated', collectRepeated)
      .option('-R, --recursive', 'read directories recursively')
      .option('--port <port>', 'service ports, separated by commas (default: from the resource)')
      .option('--target-port <port>', 'container port number or name (default: the service port)')
      .option('--protocol <protocol>', 'TCP, UDP or SCTP (default: from the resource)')
      .option('--name <name>', 'service name (default: from the resource)')
      .option('--type <type>', 'ClusterIP, NodePort, LoadBalancer or ExternalName')
      .option('--selector <labels>', 'pod selector, such as app=web (default: from the resource)')
      .option('-l, --labels <labels>', 'service labels (default: from the resource)')
      .option('--external-ip <address>', 'additional IP address that routes to the service')
      .option('--load-balancer-ip <address>', 'IP address to request for a LoadBalancer')
      .option('--cluster-ip <address>', 'cluster IP, or None for a headless service')
      .option('--session-affinity <kind>', 'None or ClientIP')
      .option('--dry-run [mode]', 'validate without storing: =client (if no mode is given), =server or =none')
      .option('-o, --output <format>', 'output format: json, yaml or name')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Create a service from the labels and ports of pod web',
          '  troupe expose pod web',
          '',
          '  # Create a NodePort service on port 443 for the same pods',
          '  troupe expose service web --port=443 --target-port=8443 --name=web-https --type=NodePort',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const expose = (object: KubeObject) =>
      createGenerated(session, generateExposingService(object, options), options, 'exposed');
    if (options.filename) {
      if (args.length > 0) throw new UsageError(`Unexpected args: [${args.join(' ')}]`, 'expose');
      const failed = await forEachManifest(session, options, { verb: 'expose', gerund: 'exposing' }, expose);
      return failed > 0 ? 1 : 0;
    }
    if (args.length === 0) {
      throw new UsageError('You must provide one or more resources by argument or filename', 'expose');
    }
    for (const { kind, names } of parseSelections(args, 'expose')) {
      if (names.length === 0) throw new UsageError('resource(s) were provided, but no name was specified');
      const client = await session.client();
      for (const name of names) {
        await expose(await client.get(kind.plural, clientPath(kind, session.namespace, name)));
      }
    }
    return 0;
  },
};
