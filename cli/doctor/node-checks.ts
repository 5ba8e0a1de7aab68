// Checks that the cluster's nodes are Ready, and report no problem.
import { AgentClient } from '../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import { clientOf } from '../../client/index.ts';
import { type Check, ok, warning } from '../../daemon/checks/check.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import type { World } from '../../messaging/ports.ts';
import { findCondition, isConditionTrue } from '../../schemas/conditions.ts';
import { hasCode } from '../../schemas/errors.ts';
import { type Node, type NodeCondition, nodeProblems } from '../../schemas/node.ts';

const NAME = 'nodes';
const ANSWER_MS = 10_000;

/** `location` has the flags with which a client reaches the cluster. */
function nodeChecks(nodes: readonly Node[], location: string): Check[] {
  const warnings = nodes.flatMap((node) => {
    const name = shellWord(node.metadata.name);
    const fix = `see "troupe describe node ${name}${location}", and node.log on its machine`;
    return findings(node).map((found) => warning(NAME, found, fix));
  });
  if (warnings.length > 0) return warnings;
  return [
    ok(NAME, nodes.length === 1 ? `${nodes[0]!.metadata.name} is Ready` : `all ${nodes.length} are Ready`),
  ];
}

function findings(node: Node): string[] {
  const { name } = node.metadata;
  const { conditions } = node.status ?? {};
  const cause = (condition?: NodeCondition) => (condition?.message ? `: ${condition.message}` : '');
  const problems = nodeProblems(node).map((one) => `${name} has the condition ${one.type}${cause(one)}`);
  if (isConditionTrue(conditions, 'Ready')) return problems;
  return [`${name} is not Ready${cause(findCondition(conditions, 'Ready'))}`, ...problems];
}

/** Checks the nodes of the store. Only a host changes their conditions, so those say nothing unless one responds. */
export async function storedNodeChecks(
  nodes: readonly Node[],
  world: World,
  cluster: string,
  location: string,
): Promise<Check[]> {
  if (nodes.length === 0) return [];
  await using client = clientOf({ ...world, cluster, requestTimeoutMs: ANSWER_MS });
  const isServed = await client.get('nodes', nodes[0]!.metadata.name).then(
    () => true,
    (error: unknown) => !hasCode(error, 'UNAVAILABLE', 'TIMEOUT'),
  );
  return isServed ? nodeChecks(nodes, location) : [NO_HOST];
}

const NO_HOST = warning(
  NAME,
  'not checked: no host responds, so no pod is started or replaced',
  'see up.log and host.log on the machines of the hosts',
);

/** For the credential of a node, which may read only that node. */
export async function ownNodeChecks(world: World, cluster: string, node: string): Promise<Check[]> {
  const client = new AgentClient({ world, cluster, node, shards: 1, limits: AGENT_LIMITS });
  try {
    const own = (await client.callApi('get', { plural: 'nodes', namespace: '', name: node })) as Node;
    const warnings = findings(own).map((found) =>
      warning(NAME, found, 'see node.log in the state directory'),
    );
    return warnings.length > 0 ? warnings : [ok(NAME, `${node} is Ready`)];
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return [NO_HOST];
    return [warning(NAME, `cannot read ${node}: ${(error as Error).message}`)];
  }
}
