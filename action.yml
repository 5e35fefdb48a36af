# A GitHub Action for other repositories; see docs/nightly.md.
# It must be in the repository root for `uses: assay-project/assay@main`.
name: assay
description: Run an experiment, a hunt, or Go tests that use assay, and keep the runs that failed
inputs:
  run:
    description: Flags of `assay run`. Without `run`, `hunt` and `test`, assay is only put on the PATH.
  hunt:
    description: Flags of `assay hunt`, except --out and --junit
  past:
    description: A name under which the hunt's failure history is cached between runs. Give each job and shard its own.
  test:
    description: Arguments of `go test`, for packages that use assaytest
  permitted:
    description: Whether to accept exit code 4 from `run` or `hunt` (only anomalies that the configuration allows)
    default: "false"
  logs:
    description: Whether a public repository also publishes server logs, the reports that embed them, and saved data directories
    default: "false"
  working-directory:
    description: Where the command runs
    default: .
outputs:
  exit:
    description: The exit code of the command
    value: ${{ steps.assay.outputs.exit }}
  junit:
    description: The JUnit XML file of a hunt
    value: ${{ steps.assay.outputs.junit }}
  results:
    description: The directory that is uploaded as the artifact, if any
    value: ${{ steps.assay.outputs.runs }}
runs:
  using: composite
  steps:
    - if: ${{ inputs.past != '' }}
      uses: actions/cache/restore@v5
      continue-on-error: true # the hunt reports a missing history
      with:
        path: ${{ runner.temp }}/assay-past/${{ inputs.past }}
        key: assay-past/${{ inputs.past }}/
        restore-keys: assay-past/${{ inputs.past }}/
    - id: assay
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        RUN: ${{ inputs.run }}
        HUNT: ${{ inputs.hunt }}
        PAST: ${{ inputs.past }}
        TEST: ${{ inputs.test }}
        PERMITTED: ${{ inputs.permitted }}
        LOGS: ${{ inputs.logs }}
        PRIVATE: ${{ github.event.repository.private }}
        VERSION: ${{ github.action_ref }}
        SOURCE: ${{ github.action_path }}
      run: |
        if [ -n "$RUN" ] && [ -n "$TEST" ]; then
          echo '::error::give "run" or "test", not both'
          exit 1
        fi
        if [ -n "$HUNT" ] && [ -n "$RUN$TEST" ]; then
          echo '::error::give "hunt" without "run" and "test"'
          exit 1
        fi
        if [ -n "$PAST" ] && ! [[ -n $HUNT && $PAST =~ ^[[:alnum:]][[:alnum:]@._-]*$ ]]; then
          echo '::error::"past" needs "hunt", and takes a name such as nats-1'
          exit 1
        fi
        if [ -z "$TEST" ]; then
          echo "::group::Build assay $VERSION"
          CGO_ENABLED=0 GOFLAGS=$(<"$SOURCE/ci/goflags") GOTOOLCHAIN=auto go build -C "$SOURCE" -buildvcs=false \
            -ldflags "-s -w -X github.com/assay-project/assay/cli.version=$VERSION" -o "$RUNNER_TEMP/assay/assay" ./cmd/assay
          echo "::endgroup::"
          echo "$RUNNER_TEMP/assay" >>"$GITHUB_PATH"
          [ -n "$RUN$HUNT" ] || exit 0
        fi

        # The input is split into words as a shell would, but is never evaluated. A backslash continues
        # a line, even if it is followed by blanks or a Windows line ending.
        shopt -s extglob
        flags=$RUN$HUNT$TEST$'\n'
        flags=${flags//$'\r'/}
        words=$(xargs printf '%s\n' <<<"${flags//\\*([[:blank:]])$'\n'/ }")
        args=()
        while IFS= read -r word; do args+=("$word"); done <<<"$words"
        store=$(mktemp -d "$RUNNER_TEMP/assay-runs-XXXXXX")
        # A repository counts as public unless GitHub says otherwise.
        withheld=('nodes/**' 'disks/**' 'crashes/**' '*.log' '*.log.gz' panic.txt report.html report.md)
        if [ "$LOGS" = true ] || [ "$PRIVATE" = true ]; then withheld=(); fi
        upload() {
          printf 'runs=%s\nartifact=%s\npaths<<END\n%s\n' "$store" "${store##*/}" "$store"
          for pattern in "${withheld[@]}"; do printf '!%s/**/%s\n' "$store" "$pattern"; done
          echo END
        } >>"$GITHUB_OUTPUT"
        if [ -n "$TEST" ]; then
          title='go test' command=(go test)
        elif [ -n "$RUN" ]; then
          title='assay run' command=("$RUNNER_TEMP/assay/assay" run --store "$store")
        else
          if grep -qE '^--(out|junit)(=|$)' <<<"$words"; then
            echo '::error::the action sets --out and --junit: use its outputs "results" and "junit"'
            exit 1
          fi
          title='assay hunt' command=("$RUNNER_TEMP/assay/assay" hunt --out "$store" --junit "$store/junit.xml")
          if [ -n "$PAST" ]; then
            if grep -qE '^--past(=|$)' <<<"$words"; then
              echo '::error::give the input "past" or the flag --past, not both'
              exit 1
            fi
            command+=(--past "$RUNNER_TEMP/assay-past/$PAST/past.json")
          fi
          upload # in advance, so that a cancelled job keeps its reports
        fi

        code=0
        ASSAY_STORE=$store "${command[@]}" "${args[@]}" 2>&1 | tee "$store.txt" || code=${PIPESTATUS[0]}
        if [ -n "$HUNT" ] && [ -s "$store/junit.xml" ]; then
          echo "junit=$store/junit.xml" >>"$GITHUB_OUTPUT"
        elif [ -n "$HUNT" ] && [[ $code = [04] ]]; then
          echo '::error::the hunt left no result'
          code=1
        fi
        {
          if [ -f "$store/summary.md" ]; then head -c 80000 "$store/summary.md" && echo; fi
          echo "### $title" # without the arguments, which can have passwords
          printf '\nExit code %s\n\n```\n' "$code"
          head -c 500000 "$store.txt" # GitHub allows 1 MiB per step
          printf '\n```\n'
          room=450000
          for report in "$store"/*/report.md; do
            [ -f "$report" ] || continue
            name=${report#"$store"/} size=$(($(wc -c <"$report")))
            if [ "${#withheld[@]}" != 0 ]; then
              printf '\n`%s` has server logs, and is published only with the input `logs: true`.\n' "$name"
            elif [ "$size" -gt "$room" ]; then
              printf '\n`%s` is only in the artifact.\n' "$name"
            else
              room=$((room - size))
              printf '\n<details><summary>%s</summary>\n\n%s\n\n</details>\n' "$name" "$(cat "$report")"
            fi
          done
        } >>"$GITHUB_STEP_SUMMARY"
        echo "exit=$code" >>"$GITHUB_OUTPUT"
        if [ "$code" = 4 ] && [ "$PERMITTED" = true ]; then exit 0; fi
        if [ -z "$HUNT" ] && [ "$code" != 0 ] && [ -n "$(ls "$store")" ]; then upload; fi
        exit "$code"
    - if: ${{ always() && inputs.past != '' && steps.assay.outputs.runs != '' }}
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/assay-past/${{ inputs.past }}
        key: assay-past/${{ inputs.past }}/${{ github.run_id }}-${{ steps.assay.outputs.artifact }}
    - if: ${{ always() && steps.assay.outputs.runs != '' }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.assay.outputs.artifact }}
        path: ${{ steps.assay.outputs.paths }}
