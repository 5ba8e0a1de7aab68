// `troupe uncordon`: marks nodes as schedulable.
import { schedulingCommand } from '../nodes.ts';

export const command = schedulingCommand({
  verb: 'uncordon',
  nodes: 'nodes to uncordon',
  example: 'Mark node "n1" as schedulable',
  isSchedulable: true,
});
