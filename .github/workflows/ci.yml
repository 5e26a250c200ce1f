name: CI

on:
  push:
    branches: [main]
  pull_request:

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
        run: echo "names=$(.ci/run --list)" >> "$GITHUB_OUTPUT"

  ci:
    needs: stages
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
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
      - run: .ci/run ${{ matrix.stage }}
        env:
          COMPLETE: 1 # so that the jobs together equal .ci/run all

  # Nobody has seen these jobs pass, so a failure does not fail the workflow. Do not make them required checks yet.
  experimental:
    name: ${{ matrix.os }} (experimental)
    runs-on: ${{ matrix.os }}
    continue-on-error: true
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the API tests read earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
      - run: go run ./examples/rides
      - run: go test -timeout 30m ./... ./internal/test/platform
