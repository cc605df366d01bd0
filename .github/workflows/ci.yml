# .ci/run for each change, and `make soak` each night. actionlint accepts this file, but it has never run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 120 }}
    container:
      image: debian:12
      # Tests use io_uring, mounts and network namespaces. An init process reaps the servers that they orphan.
      options: --privileged --init
    steps:
      - name: Install what a clone needs
        run: |
          apt-get -q update
          apt-get -q -y --no-install-recommends install ca-certificates git make zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: ~/.cache
          key: debian-12-${{ github.sha }}
          restore-keys: debian-12-
      - if: github.event_name != 'schedule'
        run: .ci/run
      - if: github.event_name == 'schedule'
        run: tools/deps check && make soak # the first installs ccache
