// Field numbers of the messages of `policy/v1`, in the form of core.ts.
export const POLICY = `
PodDisruptionBudget: metadata=1:ObjectMeta spec=2:PodDisruptionBudgetSpec status=3:PodDisruptionBudgetStatus
PodDisruptionBudgetSpec: minAvailable=1:IntOrString! selector=2:LabelSelector! maxUnavailable=3:IntOrString!
  unhealthyPodEvictionPolicy=4!
PodDisruptionBudgetStatus: observedGeneration=1:int64 disruptedPods=2:Time{} disruptionsAllowed=3:int32~
  currentHealthy=4:int32~ desiredHealthy=5:int32~ expectedPods=6:int32~ conditions=7:Condition[]
Eviction: metadata=1:ObjectMeta deleteOptions=2:DeleteOptions!
`;
