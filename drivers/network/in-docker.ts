// What `troupe up --docker` tells the processes in its container. One release writes and reads the variable, because
// the command always starts its own image.

export const IN_DOCKER_VARIABLE = 'TROUPE_IN_DOCKER';

export interface InDocker {
  /** Differs for each container. */
  readonly container?: string;
  /** Load balancers get their addresses from this pool while the user has configured none. */
  readonly defaultPool?: string;
  /** The node serves load balancers on these ports of its own addresses, each as in `80/tcp`. */
  readonly balancedPorts?: readonly string[];
  /** The folders of `--mount`, with their paths outside and inside the container. */
  readonly mounts?: readonly { readonly local: string; readonly path: string }[];
}

/** Undefined outside such a container. */
export function inDocker(): InDocker | undefined {
  const text = process.env[IN_DOCKER_VARIABLE];
  return text ? (JSON.parse(text) as InDocker) : undefined;
}

/** The engine leads a published port to one of the container's networks, and chooses again when it joins another. */
export function bindAddress(): string | undefined {
  return inDocker() && '0.0.0.0';
}
