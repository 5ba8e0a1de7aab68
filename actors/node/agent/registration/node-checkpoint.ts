// The agent's node checkpoint: the pod CIDR, so that pods can restart while NATS is unavailable, and the computer's
// identity and epoch.
import type { Files } from '../../ports/computer.ts';

export const NODE_FILE = 'node.json';

export interface NodeCheckpoint {
  readonly podCIDR?: string;
  /** A machine ID, generated at the first start. */
  readonly machine?: string;
  /** The boot for which the epoch was granted. */
  readonly boot?: string;
  readonly epoch?: number;
  /** Set from when another computer was found to hold the name, until this one is granted it. */
  readonly isDisplaced?: boolean;
}

/** Returns an empty checkpoint if the file is missing or invalid. */
export async function readNodeCheckpoint(files: Files): Promise<NodeCheckpoint> {
  const content = await files.read(NODE_FILE);
  try {
    const { podCIDR, machine, boot, epoch, isDisplaced } = JSON.parse(
      new TextDecoder().decode(content),
    ) as Record<string, unknown>;
    return {
      ...(typeof podCIDR === 'string' && { podCIDR }),
      ...(typeof machine === 'string' && { machine }),
      ...(typeof boot === 'string' && { boot }),
      ...(typeof epoch === 'number' && { epoch }),
      ...(isDisplaced === true && { isDisplaced }),
    };
  } catch {
    return {};
  }
}

export async function writeNodeCheckpoint(files: Files, checkpoint: NodeCheckpoint): Promise<void> {
  await files.write(NODE_FILE, new TextEncoder().encode(JSON.stringify(checkpoint)));
}
