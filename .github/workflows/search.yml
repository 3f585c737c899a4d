# These checks can fail without a new commit, so they are not part of CI. This workflow has never run.
name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: Minutes for each part, at most 240
        type: number
        default: 60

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
