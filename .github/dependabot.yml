version: 2
updates:
  - package-ecosystem: nuget
    directory: /
    schedule:
      interval: weekly
    groups:
      # Orleans' packages must have one version.
      orleans:
        patterns: ["Microsoft.Orleans.*"]
      others:
        patterns: ["*"]
        exclude-patterns: ["Microsoft.Orleans.*"]
        update-types: [minor, patch]

  # An update of the dashboard's libraries fails .ci/run until vendor/build.sh has bundled them again.
  - package-ecosystem: npm
    directories: [/.ci/javascript, /src/HttpApi/Dashboard/vendor, /tests/EndToEnd/Redis/Scripts]
    schedule:
      interval: monthly
    groups:
      npm:
        patterns: ["*"]

  - package-ecosystem: docker
    directory: /docker
    schedule:
      interval: monthly

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
