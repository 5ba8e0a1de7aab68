apiVersion: lab.troupe.dev/v1
kind: Scenario
metadata: {name: host-crash}
spec:
  duration: 1m
  steps:
  - {type: send, object: payment/first, event: {type: confirm}, at: 10s}
  faults:
  - {type: host-crash, target: {kind: Payment, state: charging}, duration: 20s}
  - {type: message-duplication, percent: 10}
