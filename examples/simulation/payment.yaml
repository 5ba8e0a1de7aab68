apiVersion: example.dev/v1
kind: Payment
metadata: {name: first}
spec: {cents: 1200}
