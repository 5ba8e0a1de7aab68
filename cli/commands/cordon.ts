// `troupe cordon`: marks nodes as unschedulable.
import { schedulingCommand } from '../nodes.ts';

export const command = schedulingCommand({
  verb: 'cordon',
  nodes: 'nodes to cordon',
  example: 'Mark node "n1" as unschedulable',
  isSchedulable: false,
});
