// `troupe sim`: tests an application against faults in a deterministic simulation.
import type { Command } from 'commander';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { POINT_FORMS } from '../point-in-time.ts';
import { type CheckFlags, check, declareCheck } from '../sim/check.ts';
import { declareVerdictFlags, prepareDelivery } from '../sim/deliver.ts';
import { declareExplore, type ExploreFlags, runExplore } from '../sim/explore.ts';
import { declareInputs, declareModulesAndReport, ERROR_EXIT_CODE } from '../sim/flags.ts';
import { declareNats, type NatsFlags, runNats } from '../sim/nats.ts';
import { declareOperator, type OperatorFlags, runOperator } from '../sim/operator.ts';
import { replayFile } from '../sim/replay.ts';
import { DEFAULT_SEEDS, runSeeds, type SimFlags } from '../sim/run-seeds.ts';
import { deliverScenario } from '../sim/scenario-report.ts';

const EXAMPLES = `
Examples:
  troupe sim check app/
  troupe sim explore shop.ts
  troupe sim run -f app/
  troupe sim run -f app/ --scenario node-loss.yaml --seeds 200 --report out/
  troupe sim run --from-cluster --as-of 10m
  troupe sim nats --config nats-test.yaml -- node worker.js
  troupe sim operator -f app/ -- node operator.js
  troupe sim replay out/seed-17.json`;

function declare(sim: Command): void {
  sim.argument('[words...]').usage('COMMAND [options]').addHelpText('after', EXAMPLES);
  declareCheck(sim);
  declareExplore(sim);
  declareNats(sim);
  declareOperator(sim);
  const run = sim
    .command('run')
    .description('Run manifests through a scenario, or through a default mix of faults');
  declareInputs(run)
    .option('--profile <name>', "behave like troupe or kubernetes (default: the scenario's, or kubernetes)")
    .option('--seeds <number>', `number of seeds (default: ${DEFAULT_SEEDS}, or 1 with --seed)`)
    .option('--seed <number>', 'first seed (default: 1)')
    .option('--workers <number>', 'number of seeds to run in parallel (default: one per core)')
    .option('--no-shrink', 'report failures with all their faults')
    .option('--from-cluster', "copy a running cluster's objects and nodes, without Secret values")
    .option('--as-of <point>', `copy the cluster as it was at ${POINT_FORMS}`);
  const replay = sim.command('replay').description('Repeat a recorded run exactly').argument('<file>');
  for (const verb of [run, replay]) {
    declareModulesAndReport(declareVerdictFlags(verb))
      .option('-o, --output <format>', 'output format: json, junit or html')
      .addHelpText('after', EXAMPLES);
  }
}

export const command: CommandDefinition<SimFlags & CheckFlags & NatsFlags & OperatorFlags & ExploreFlags> = {
  declare,
  errorExitCode: () => ERROR_EXIT_CODE,
  async run(session, [verb, ...paths], flags) {
    if (verb === 'check') return check(session, paths, flags);
    if (verb === 'explore') return runExplore(session, paths[0]!, flags);
    if (verb === 'nats') return runNats(session, paths, flags);
    if (verb === 'operator') return runOperator(session, paths, flags);
    if (verb !== 'run' && verb !== 'replay') {
      const problem = verb === undefined ? 'a command is required' : `unknown command "${verb}"`;
      throw new UsageError(`${problem}: use check, explore, nats, operator, run or replay`, 'sim', { verb });
    }
    await prepareDelivery(flags);
    const outcome =
      verb === 'run' ? await runSeeds(session, flags) : await replayFile(session, paths[0]!, flags);
    return deliverScenario(session, outcome, flags);
  },
};
