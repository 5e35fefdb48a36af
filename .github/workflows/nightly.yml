# The sharded nightly run; see ci/README.md. The `night` job merges and reports the results.
# It recognizes a job by its ID, so jobs have no `name`. It reports a failed step named
# "No guarantee was violated" as a violation. It lists the `hunt` job, but does not fail with it.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: Time budget per shard
        default: 5h
      hunt-budget:
        description: Time budget of the hunt on each real system
        default: 75m
permissions:
  contents: read
concurrency:
  group: nightly # runs are serialized, because each starts with the previous run's failures
env:
  VIOLATIONS: violations # where ci/violations.sh keeps runs for the `night` job
jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - name: Restore the failure history
        uses: actions/cache/restore@v5
        with:
          path: nights/past.json
          key: nightly-past-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-past-
      - name: Run
        env:
          BUDGET: ${{ inputs.budget || '5h' }}
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
          SEED: ${{ github.run_number }}000000
        run: ci/nightly --budget "$BUDGET" --shard "$SHARD" --seed "$SEED" --out night
        continue-on-error: true # the merged result decides
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: night
          retention-days: 3

  hunt: # on other people's brokers; each has its own status, summary, artifact and failure history
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    strategy:
      fail-fast: false
      matrix:
        system: [kafka, nats, rocketmq]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - uses: ./
        with:
          # --accept has the system's findings. Append the IDs of other groups that were examined.
          hunt: >-
            --target ${{ matrix.system }} --env linux --seed ${{ github.run_number }}000000
            --budget ${{ inputs.hunt-budget || '75m' }} --accept ${{ matrix.system }}-*
          past: nightly-${{ matrix.system }}
          permitted: true

  tests: # everything that .ci/run omits, with other seeds for the property tests
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - targets: integration matrix mutants-sample example
          - targets: race fuzz clients
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v2 # for Valkey and Mosquitto
      - run: sudo env "PATH=$PATH" "HOME=$HOME" "JAVA_HOME=$JAVA_HOME" "RAPID_SEED=$SEED" .ci/run ${{ matrix.targets }} # it installs packages
        env:
          SEED: ${{ github.run_number }}000000
      - if: always()
        run: sudo chown -R "$USER" . # only their owner can read runs
      - name: No guarantee was violated
        if: always()
        run: ci/violations.sh bin/matrix/matrix-*.json
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: violations-${{ github.job }}-${{ strategy.job-index }}
          path: ${{ env.VIOLATIONS }}
          if-no-files-found: ignore

  systems: # the tests of every real system
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - run: sudo apt-get update && sudo apt-get install -y rabbitmq-server redis-server
      - run: ci/noskip.sh TestRealEtcd,TestRealRedis,TestRealRabbitMQ make systems
        env:
          ASSAY_ALL_SYSTEMS: "1"

  engines: # rootless Docker and Podman from Debian's packages, and a host with a VPN
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: golang:1.27-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v6
      - run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns # for rootless engines
      - run: ci/noskip.sh TestSetup make engines

  audit-steps: # the audit's advice, executed on a real Kafka
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: ci/noskip.sh TestAuditStepsOnRealKafka make audit-steps

  groundtruth: # other tools' histories with known verdicts
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - run: ci/noskip.sh TestKnownVerdicts make groundtruth

  findings: # at least ten runs of the bad and the fixed side
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    strategy:
      fail-fast: false
      matrix:
        system: [etcd, kafka, nats, rabbitmq, redis, rocketmq]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - if: matrix.system == 'rabbitmq' || matrix.system == 'redis'
        run: sudo apt-get update && sudo apt-get install -y ${{ matrix.system }}-server
      - if: matrix.system == 'redis' # other versions come from conda-forge
        uses: mamba-org/setup-micromamba@v2
      - run: make build && mkdir bin/findings
      - name: Run # it is interrupted before the job times out, so that it still prints its result
        shell: bash # with pipefail
        run: |
          timeout -s INT 335m make -o build findings -s FINDINGS='${{ matrix.system }}-*' FINDINGS_FLAGS='--json --progress' |
            tee bin/findings/result.json
      - name: No guarantee was violated
        if: always()
        run: ci/violations.sh bin/findings/result.json
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: violations-${{ github.job }}-${{ strategy.job-index }}
          path: ${{ env.VIOLATIONS }}
          if-no-files-found: ignore
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: findings-${{ matrix.system }}
          path: bin/findings

  table: # Kafka and RocketMQ compared with the reference broker
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - name: Run # it is interrupted before the job times out, so that it still saves its violations
        shell: bash # with pipefail
        run: timeout -s INT 105m make table | cat # cat waits for assay, which can outlive make
      - name: No guarantee was violated
        if: always()
        run: ci/violations.sh bin/table/table-*.json
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: violations-${{ github.job }}-${{ strategy.job-index }}
          path: ${{ env.VIOLATIONS }}
          if-no-files-found: ignore
      - name: Publish the table if it changed
        if: always()
        run: git diff --quiet docs/table.md || cat docs/table.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: table
          path: |
            docs/table*.md
            ci/results/table-1of1.json
            bin/table

  contract: # the predictions and remedies of `assay contract`
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        system: [kafka, nats, redis, rocketmq]
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # for --env linux
      - if: matrix.system == 'redis'
        run: sudo apt-get update && sudo apt-get install -y redis-server
      - run: make build
      # It is interrupted before the job times out, so that it still saves its violations.
      - run: timeout --foreground -s INT 105m bin/assay matrix --contract --target ${{ matrix.system }} --seed ${{ github.run_number }}00 --store bin/contract
      - name: No guarantee was violated
        if: always()
        run: ci/violations.sh bin/contract/contract-*.json
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: violations-${{ github.job }}-${{ strategy.job-index }}
          path: ${{ env.VIOLATIONS }}
          if-no-files-found: ignore
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: contract-${{ matrix.system }}
          path: bin/contract

  night:
    needs: [shard, hunt, tests, systems, engines, audit-steps, groundtruth, findings, table, contract]
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      actions: read # to list the jobs
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the summary lists the commits since a failure was last absent
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
      - uses: actions/download-artifact@v7
        with:
          pattern: shard-*
          path: shards
      - name: Download the violating runs of the other jobs
        if: always()
        uses: actions/download-artifact@v7
        with:
          pattern: violations-*
          merge-multiple: true
          path: night/jobs
      - name: Restore the latest failure history
        if: always()
        uses: actions/cache/restore@v5
        with:
          path: nights/past.json
          key: nightly-past-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-past-
      - name: List the jobs # unlike the needs context, the API has each entry of a matrix
        if: always()
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh api "repos/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID/jobs?per_page=100" \
            --jq '{jobs: [.jobs[] | select(.name != "night")]}' > "$RUNNER_TEMP/jobs.json"
      - name: Merge
        if: always()
        run: | # download-artifact creates no subdirectory if only one artifact matches
          if [ -f shards/plan.json ]; then set -- shards; else set -- shards/*; fi
          ci/nightly --merge "$@" --jobs-file "$RUNNER_TEMP/jobs.json" --out night
      - name: Summary
        if: always()
        run: cat night/summary.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: night
          path: night
      - name: Record the seeds that caught the mutants
        id: seeds
        if: always() && hashFiles('night/runs/mutants-*/score.json') != ''
        run: bin/mutants -note-from 'night/runs/mutants-*/score.json'
      - uses: actions/upload-artifact@v7
        if: always() && steps.seeds.outcome == 'success'
        with:
          name: mutant-seeds
          path: ci/mutants/seeds.txt
      - name: Save the failure history
        if: always()
        uses: actions/cache/save@v5
        with:
          path: nights/past.json
          key: nightly-past-${{ github.run_id }}-${{ github.run_attempt }}
