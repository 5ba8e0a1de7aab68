// `troupe/lab`: runs manifests and users' kinds under faults in a deterministic simulation, and operators and
// NATS programs behind proxies that inject faults. `startLab` tests real software on real machines.
export type {
  ClusterSnapshot,
  Divergence,
  PodState,
  Recording,
  ReplayFile,
  RunProblem,
  RunResult,
  RunTimeline,
  Seed,
  ServiceMeasurement,
  SimResult,
  StepResult,
  TraceEvent,
  Violation,
  ViolationDetails,
} from './engine/result.ts';
export type { ClusterState, StateFilter } from './engine/state.ts';
export { type FailureGroup, type FaultTotal, faultTotals, groupFailures } from './engine/summary.ts';
export { always, type Condition, eventually, type Invariant, isInvariant } from './engine/user-invariants.ts';
export type { RunningContainer } from './engine/world.ts';
export { ExploreError, explore } from './explore/explore.ts';
export type {
  ExploredActor,
  ExploredApp,
  ExploredCall,
  ExploredState,
  ExploreFault,
  ExploreOptions,
  ExploreTools,
  SampleTools,
} from './explore/options.ts';
export type { Exploration, ExploreChart, ExploreFailure, ExplorePath } from './explore/result.ts';
export { NoAnswerError } from './machines/testing/no-answer.ts';
export { startLab } from './machines/testing/start-lab.ts';
export type {
  InjectedFault,
  LabCheckOptions,
  LabForward,
  LabForwardOptions,
  LabOptions,
  LabRepeatedCheck,
  LabRepeatedCheckOptions,
  LoadOptions,
  StartedLab,
  WriteRecord,
  Writes,
  WritesOptions,
  WritesResult,
} from './machines/testing/types.ts';
export { WritesError } from './machines/testing/write-comparison.ts';
export type { NatsFaultType } from './nats/faults.ts';
export type { NatsTestOptions } from './nats/options.ts';
export type { NatsDifference, NatsEvent, NatsReport, NatsRunResult } from './nats/result.ts';
export { testNats } from './nats/test-nats.ts';
export type { OperatorDifference } from './operator/expectation.ts';
export type { OperatorFaultType } from './operator/faults.ts';
export type { OperatorManifests, OperatorStep, OperatorTestOptions } from './operator/options.ts';
export type { OperatorReport, OperatorRunResult } from './operator/result.ts';
export { testOperator } from './operator/test-operator.ts';
export { TestError } from './reports/test-error.ts';
export type { Judgement, Verdict } from './reports/verdict.ts';
export { defaultScenario, parseScenario } from './scenarios/parse.ts';
export type { Scenario } from './scenarios/scenario.ts';
export type { ScenarioSpec } from './scenarios/spec.ts';
export { checkDeterminism, type ReplayOptions, replay, shrink } from './sim/replay.ts';
export { runSeed, type SeedOptions } from './sim/run.ts';
export { assertPassed, type SimulateOptions, type Simulation, simulate } from './sim/simulate.ts';
export type { RunCode, UserCode } from './sim/user-code.ts';
