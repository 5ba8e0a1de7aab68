// Declares the verbs of `troupe lab`, each with its own flags and help.
import { type Command, Option } from 'commander';
import { collectRepeated } from '../command.ts';
import { declareVerdictFlags } from '../sim/deliver.ts';
import { declareInputs, declareModulesAndReport } from '../sim/flags.ts';
import { declareLiveness } from '../up/liveness-flags.ts';
import { declareServices } from '../up/service-flags.ts';

/** Adds the verbs to the `lab` command. */
export function declareLab(lab: Command): void {
  lab
    .argument('[words...]')
    .usage('COMMAND [MACHINE...] [options]')
    .option('--name <name>', 'lab name (default: lab)')
    .option('--directory <path>', 'state directory (default: /var/lib/troupe/<name>)')
    .option('-o, --output <format>', 'output format: json')
    .addHelpText('after', "\nUse 'troupe lab <command> --help' for the flags of a command.");
  declareTopology(addVerb(lab, 'up', '', 'Create a lab and start its cluster', '--nodes 3 --hosts 2'));
  addVerb(lab, 'down', '', 'Stop a lab and erase its data', '--name lab');
  addVerb(lab, 'status', '', 'Show the state of each machine', '-o json');
  declareFaults(lab);
  addVerb(lab, 'heal', '[MACHINE...]', 'Undo all faults on the named machines, or on all', 'n2');
  addVerb(lab, 'exec', 'MACHINE -- COMMAND...', 'Run a command on a machine', 'n1 -- ip route');
  // `lab` parses the flags of all verbs, so that a flag can also precede its verb.
  const options = new Map(
    lab.commands.flatMap((verb) => verb.options).map((option) => [option.flags, option]),
  );
  for (const [flags, option] of options) lab.addOption(Object.assign(new Option(flags), option).hideHelp());
  // Added last, so that the other verbs do not accept its flags.
  const description = 'Run a scenario on the lab, or on a temporary lab if none is up';
  const run = addVerb(
    lab,
    'run',
    '',
    description,
    '-f app/ --image app.tar --scenario node-loss.yaml --report out/',
  );
  declareVerdictFlags(declareModulesAndReport(declareInputs(declareImages(run))))
    .option('--seed <number>', 'picks targets and moments (default: 1)')
    .option(
      '--profile <name>',
      "kubernetes, or troupe, if you deploy on Troupe (default: the scenario's, or kubernetes)",
    );
  run.options.find(({ long }) => long === '--scenario')!.description += ' (required)';
}

function addVerb(
  lab: Command,
  name: string,
  operands: string,
  description: string,
  example: string,
): Command {
  return lab
    .command(name)
    .description(description)
    .usage(`[options] ${operands}`.trim())
    .allowExcessArguments()
    .addHelpText('after', `\nExamples:\n  troupe lab ${name} ${example}`);
}

function declareTopology(up: Command): void {
  up.option('--nodes <number>', 'number of nodes, named n1, n2, ... (default: 3)')
    .option('--members <number>', 'number of nodes that are members, in place of hosts and NATS servers')
    .option('--hosts <number>', 'number of hosts, named h1, h2, ... (default: 1)')
    .option('--nats <number>', 'number of NATS servers, named s1, ...: 1 or 3 (default: 1)')
    .option('--segments <number>', 'number of routed subnets (default: 1)')
    .option('--shared', "run hosts and NATS servers on the nodes' machines")
    .option(
      '--profile <name>',
      'kubernetes, or troupe, if you deploy on Troupe (default: kubernetes; with --members, troupe)',
    )
    .option('--leaf <node>', 'connect this node through a NATS leaf node; may be repeated', collectRepeated)
    .option('--cpu <quantity>', 'CPU capacity of each node (default: its share of this computer)')
    .option('--memory <quantity>', 'memory capacity of each node (default: its share of this computer)');
  declareServices(declareLiveness(declareImages(up)));
}

function declareImages(verb: Command): Command {
  return verb.option(
    '--image <name>',
    'image to serve: busybox, nginx or the path of an image archive; may be repeated (default: busybox and nginx)',
    collectRepeated,
  );
}

function declareFaults(lab: Command): void {
  const fault = (name: string, description: string, example: string): Command =>
    addVerb(lab, name, 'MACHINE...', description, example);
  const withProcess = (verb: Command): Command =>
    verb.option(
      '--process <names>',
      'only these processes: agent, containerd, host or nats; may be repeated',
      collectRepeated,
    );
  fault('cut', 'Partition machines from the network', 'n3 --from h1 --one-way in')
    .option(
      '--from <machines>',
      'drop only traffic to and from these machines; may be repeated',
      collectRepeated,
    )
    .option('--one-way <direction>', 'drop only inbound (in) or outbound (out) traffic');
  fault('slow', 'Add network latency or packet loss', 'n1 --delay 50 --loss 2')
    .option('--delay <milliseconds>', 'latency in each direction (default: 0)')
    .option('--loss <percent>', 'packet loss in each direction (default: 0)');
  withProcess(
    fault('kill', 'Power off machines, or kill processes, which then restart', 'n1 --process agent'),
  );
  fault('start', 'Boot machines that are powered off', 'n1');
  withProcess(fault('pause', 'Freeze machines or processes', 's1 --process nats'));
  withProcess(fault('resume', 'Resume frozen machines or processes', 's1'));
  fault('clock', 'Skew the clock of agents and hosts', 'n2 --offset 10m').option(
    '--offset <duration>',
    'clock offset, such as 10m or -10m (required)',
  );
  fault('disk', 'Fill the disk of NATS servers or nodes', 's1 --full').option(
    '--full',
    'leave no free space (required)',
  );
}
