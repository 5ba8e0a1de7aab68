// Tracks this node's zone for topology-aware routing. The zone comes from the cluster, and is cached on disk for an
// agent that starts while the cluster is unreachable.
import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { Trace } from '../../../../../messaging/ports.ts';
import type { Files } from '../../../ports/computer.ts';

const FILE = 'zone.json';

export interface NodeZoneOptions {
  readonly files: Files;
  readonly trace: Trace;
  readonly onChange: (zone: string | undefined) => void;
}

export class NodeZone {
  private readonly options: NodeZoneOptions;
  private zone: string | undefined;
  private isRead = false;

  constructor(options: NodeZoneOptions) {
    this.options = options;
  }

  /** Loads the cached zone. Call it before `update`. */
  async load(): Promise<void> {
    if (this.isRead) return;
    this.isRead = true;
    const { files, trace, onChange } = this.options;
    try {
      const content = await files.read(FILE);
      const { zone } = (content ? decode(content) : {}) as { zone?: unknown };
      if (typeof zone !== 'string') return;
      this.zone = zone;
      onChange(zone);
    } catch (error) {
      // The cluster will supply the zone later.
      trace.log('debug', "failed to read the node's zone", { error: String(error) });
    }
  }

  update(zone: string | undefined): void {
    if (zone === this.zone) return;
    const { files, trace, onChange } = this.options;
    this.zone = zone;
    onChange(zone);
    files
      .write(FILE, encode({ zone }))
      .catch((error: unknown) =>
        trace.log('warn', "failed to save the node's zone", { error: String(error) }),
      );
  }
}
