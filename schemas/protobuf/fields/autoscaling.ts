// Field numbers of the messages of `autoscaling/v1`, in the form of core.ts.
export const AUTOSCALING = `
Scale: metadata=1:ObjectMeta spec=2:ScaleSpec status=3:ScaleStatus
ScaleSpec: replicas=1:int32
ScaleStatus: replicas=1:int32~ selector=2
HorizontalPodAutoscaler: metadata=1:ObjectMeta spec=2:HorizontalPodAutoscalerSpec
  status=3:HorizontalPodAutoscalerStatus
HorizontalPodAutoscalerSpec: scaleTargetRef=1:CrossVersionObjectReference minReplicas=2:int32!
  maxReplicas=3:int32~ targetCPUUtilizationPercentage=4:int32!
CrossVersionObjectReference: kind=1~ name=2~ apiVersion=3
HorizontalPodAutoscalerStatus: observedGeneration=1:int64! lastScaleTime=2:Time! currentReplicas=3:int32~
  desiredReplicas=4:int32~ currentCPUUtilizationPercentage=5:int32!
`;
