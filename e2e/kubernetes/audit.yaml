# The API server's audit policy: log only the operator's requests. test_leader.py reads the log.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: Metadata, userGroups: ["system:serviceaccounts:millrace-system"]}
- {level: None}
