// The condition that a pod has while its CPU limit holds back one of its containers.

/** The type of the condition, which the pod's node sets. Its message starts with `container NAME:`. */
export const THROTTLED = 'troupe.dev/throttled';
export const CPU_THROTTLED = 'CPUThrottled';
