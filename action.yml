# A GitHub Action for other repositories; see docs/ci.md.
# It must be in the repository root for `uses: assay-project/assay@main`.
name: assay
description: Run assay, or Go tests that use it, and keep the runs that failed
inputs:
  run:
    description: Flags of `assay run`. Without `run` and `test`, assay is only put on the PATH.
  test:
    description: Arguments of `go test`, for packages that use assaytest
  permitted:
    description: Whether to accept exit code 4 from `run` (only anomalies that the configuration allows)
    default: "false"
  working-directory:
    description: Where the command runs
    default: .
outputs:
  exit:
    description: The exit code of the command
    value: ${{ steps.assay.outputs.exit }}
runs:
  using: composite
  steps:
    - id: assay
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        RUN: ${{ inputs.run }}
        TEST: ${{ inputs.test }}
        PERMITTED: ${{ inputs.permitted }}
        VERSION: ${{ github.action_ref }}
        SOURCE: ${{ github.action_path }}
      run: |
        if [ -n "$RUN" ] && [ -n "$TEST" ]; then
          echo '::error::give "run" or "test", not both'
          exit 1
        fi
        if [ -z "$TEST" ]; then
          echo "::group::Build assay $VERSION"
          CGO_ENABLED=0 GOFLAGS='' GOTOOLCHAIN=auto go build -C "$SOURCE" -trimpath -buildvcs=false \
            -ldflags "-s -w -X github.com/assay-project/assay/cli.version=$VERSION" -o "$RUNNER_TEMP/assay/assay" ./cmd/assay
          echo "::endgroup::"
          echo "$RUNNER_TEMP/assay" >>"$GITHUB_PATH"
          [ -n "$RUN" ] || exit 0
        fi

        # The input is split into words as a shell would, but is never evaluated. A backslash continues
        # a line, even if it is followed by blanks or a Windows line ending.
        shopt -s extglob
        flags=$RUN$TEST$'\n'
        flags=${flags//$'\r'/}
        words=$(xargs printf '%s\n' <<<"${flags//\\*([[:blank:]])$'\n'/ }")
        args=()
        while IFS= read -r word; do args+=("$word"); done <<<"$words"
        store=$(mktemp -d "$RUNNER_TEMP/assay-runs-XXXXXX")
        if [ -n "$TEST" ]; then command=(go test); else command=("$RUNNER_TEMP/assay/assay" run --store "$store"); fi

        code=0
        ASSAY_STORE=$store "${command[@]}" "${args[@]}" 2>&1 | tee "$store.txt" || code=${PIPESTATUS[0]}
        {
          if [ -n "$TEST" ]; then echo "### go test ${args[*]}"; else echo "### assay run ${args[*]}"; fi
          printf '\nExit code %s\n\n```\n' "$code"
          head -c 500000 "$store.txt" # GitHub allows 1 MiB per step
          printf '\n```\n'
        } >>"$GITHUB_STEP_SUMMARY"
        echo "exit=$code" >>"$GITHUB_OUTPUT"
        if [ "$code" = 4 ] && [ "$PERMITTED" = true ]; then exit 0; fi
        if [ "$code" != 0 ] && [ -n "$(ls "$store")" ]; then
          echo "runs=$store" >>"$GITHUB_OUTPUT"
          echo "artifact=${store##*/}" >>"$GITHUB_OUTPUT"
        fi
        exit "$code"
    - if: ${{ always() && steps.assay.outputs.runs != '' }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.assay.outputs.artifact }}
        path: ${{ steps.assay.outputs.runs }}
