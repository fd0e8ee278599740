# The navigation of the site, for sphinx-external-toc. docs/README.md lists the same sections and pages.
root: README
subtrees:
  - caption: Start
    entries:
      - file: docs/quickstart
      - file: docs/first-gang
      - file: docs/first-tree
      - file: docs/concepts
  - caption: The three uses
    entries:
      - file: docs/audit
      - file: docs/incidents
      - file: docs/testing
  - caption: Diagnose a real cluster
    entries:
      - file: docs/diagnose
      - file: docs/changes
      - file: docs/autoscaler
      - file: docs/record
      - file: docs/own-kinds
  - caption: Plan
    entries:
      - file: docs/whatif
      - file: docs/report
      - file: docs/plan
  - caption: Run
    entries:
      - file: docs/serve
      - file: docs/postgresql
      - file: docs/operate
      - file: docs/schedule
      - file: docs/access
      - file: docs/monitor
      - file: docs/sizes
      - file: docs/upgrade
      - file: docs/uninstall
  - caption: Extend
    entries:
      - file: docs/python
      - file: docs/plugins
      - file: docs/agents
  - caption: Reference
    entries:
      - file: docs/reference/README
        entries:
          - glob: docs/reference/[a-z]*
      - file: docs/site/python-api
      - file: docs/limits
      - file: CHANGELOG
      - file: SECURITY
      - file: docs/README
        entries:
          - glob: examples/**
  - caption: Internals
    entries:
      - file: docs/internals/README
        entries:
          - file: docs/internals/benchmarks
          - file: docs/internals/source-map
          - file: docs/decisions/README
            entries:
              - glob: docs/decisions/0*
      - file: docs/architecture
      - file: CONTRIBUTING
        entries:
          - glob: tests/**
