# Only the Service hooks/guard answers. A policy denies each Pod, unless its expression is "true".
# The mutating policy changes nothing.
objects:
  - &mutating
    apiVersion: admissionregistration.k8s.io/v1
    kind: MutatingWebhookConfiguration
    metadata: {name: inject}
    webhooks: [&hook {name: inject.example.com, failurePolicy: Fail, clientConfig: {service: {namespace: hooks, name: guard}}}]
  - &validating
    <<: *mutating
    kind: ValidatingWebhookConfiguration
    metadata: {name: verify}
    webhooks: [{<<: *hook, name: verify.example.com}]
  - &policy
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: {name: open}
    spec: {validations: [{expression: "true"}]}
  - {<<: *policy, metadata: {name: frozen}, spec: {validations: [{expression: "false"}]}}
  - &binding
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata: {name: everywhere}
    spec: {policyName: open, validationActions: [Deny]}
  - {<<: *policy, kind: MutatingAdmissionPolicy, spec: {failurePolicy: Fail}}
  - {<<: *binding, kind: MutatingAdmissionPolicyBinding, spec: {policyName: open}}
spares:
  - <<: *mutating
    metadata: {name: mesh}
    webhooks: [&dead {name: mesh.example.com, failurePolicy: Ignore, clientConfig: {service: {namespace: mesh, name: gone}}}]
  - {<<: *validating, metadata: {name: scan}, webhooks: [{<<: *dead, name: scan.example.com, failurePolicy: Fail}]}
  - {<<: *binding, metadata: {name: freeze}, spec: {policyName: frozen, validationActions: [Deny]}}
