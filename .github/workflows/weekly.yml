name: Weekly

on:
  schedule:
    - cron: '17 2 * * 6'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stages:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "names=$(.ci/long --list)" >> "$GITHUB_OUTPUT"

  long:
    needs: stages
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.names) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility tests build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          cache-dependency-path: '**/go.sum'
      - name: Install PostgreSQL for the outbox's tests
        if: matrix.stage == 'transactions'
        run: sudo apt-get update -qq && sudo apt-get install -qq -y postgresql
      - run: .ci/long ${{ matrix.stage }}

  vulnerabilities: # not in .ci/run, because it needs the internet and can fail without a change
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          check-latest: true
          cache-dependency-path: '**/go.sum'
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - run: bash -c 'source .ci/lib.sh && in_each_module govulncheck ./...'
