version: 2
updates:
  - package-ecosystem: gomod
    directories: ["/", "/packaging/notices"]
    schedule:
      interval: daily
    groups:
      modules:
        patterns: ["*"]
        # A fix of runc must not wait for another module's update that fails.
        exclude-patterns: ["github.com/opencontainers/runc"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
