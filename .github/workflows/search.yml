# These checks can fail without a new commit, so they are not part of CI. This workflow has never run.
name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: Minutes for each part
        type: choice
        options: ["10", "60", "240"]
        default: "60"

permissions:
  contents: read

jobs:
  search:
    strategy:
      fail-fast: false
      matrix:
        part: [fuzz, properties, sim, operator]
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.part }}
      # The fuzzers continue from the inputs of the previous night.
      - if: matrix.part == 'fuzz'
        uses: actions/cache@v4
        with:
          path: target/fuzz/*/corpus
          key: corpus-${{ github.run_id }}
          restore-keys: corpus-
      - run: make search BUILD=sim
        env:
          PARTS: ${{ matrix.part }}
          MINUTES: ${{ inputs.minutes || 60 }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures-${{ matrix.part }}
          path: |
            target/reports/search
            target/fuzz/*/findings
      - if: matrix.part == 'fuzz' && !cancelled()
        run: make lint-fuzz

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install
      - run: make advisories
