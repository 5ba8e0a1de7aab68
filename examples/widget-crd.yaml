apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: widgets.example.dev
spec:
  group: example.dev
  scope: Namespaced
  names: { kind: Widget, plural: widgets, shortNames: [wd], categories: [gadgets] }
  versions:
    - name: v1beta1
      served: true
      storage: false
      deprecated: true
      schema:
        openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true }
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale: { specReplicasPath: .spec.count, statusReplicasPath: .status.count }
      additionalPrinterColumns:
        - { name: Colour, type: string, jsonPath: .spec.colour }
        - { name: Count, type: integer, jsonPath: .spec.count }
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [colour]
              x-kubernetes-validations:
                - { rule: self.count <= self.limit, message: count must not exceed limit }
              properties:
                colour:
                  type: string
                  description: The colour of the widget.
                  pattern: "^[a-z]+$"
                  x-kubernetes-validations:
                    - { rule: self == oldSelf, message: colour is immutable }
                count: { type: integer, minimum: 0, default: 1 }
                limit: { type: integer, default: 10 }
                parts:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    properties:
                      name: { type: string }
            status:
              type: object
              properties:
                count: { type: integer }
