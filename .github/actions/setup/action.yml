name: Set up
description: Installs the .NET SDK and micromamba. The scripts install everything else that they need.
runs:
  using: composite
  steps:
    - uses: actions/setup-dotnet@v6
      with:
        global-json-file: global.json
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # In a container, root runs the scripts, and the runner's user owns the clone. To clone it again, Git checks .git.
    - run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        git config --global --add safe.directory "$GITHUB_WORKSPACE/.git"
      shell: bash
