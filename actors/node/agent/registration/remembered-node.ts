// What an agent keeps on its disk of its place in the cluster: the range of pod addresses, so that pods can be
// restarted while NATS is away; and which machine it is to the cluster.
import type { Files } from '../../ports/machine.ts';

export const NODE_FILE = 'node.json';

export interface RememberedNode {
  readonly podCIDR?: string;
  /** Made up at the first start: tells this machine from others. */
  readonly machine?: string;
  /** The boot for which the epoch was granted. */
  readonly boot?: string;
  readonly epoch?: number;
}

/** Nothing when there is none, or when it cannot be read. */
export async function rememberedNode(files: Files): Promise<RememberedNode> {
  const content = await files.read(NODE_FILE);
  try {
    const { podCIDR, machine, boot, epoch } = JSON.parse(new TextDecoder().decode(content)) as Record<
      string,
      unknown
    >;
    return {
      ...(typeof podCIDR === 'string' && { podCIDR }),
      ...(typeof machine === 'string' && { machine }),
      ...(typeof boot === 'string' && { boot }),
      ...(typeof epoch === 'number' && { epoch }),
    };
  } catch {
    return {};
  }
}

export async function rememberNode(files: Files, known: RememberedNode): Promise<void> {
  await files.write(NODE_FILE, new TextEncoder().encode(JSON.stringify(known)));
}
