// Command mutants is assay's mutation test. It introduces known bugs into the broker and the
// checkers, one at a time, and reports which are caught.
//
// A mutant is a patch in a subdirectory. It is applied to copies of the files and built with
// `go build -overlay`, so the working tree never changes. README.md has an example.
//
// A checker mutant is caught if a Go test fails. A broker mutant is caught if a simulated run
// violates a guarantee. The standard seed set (flag -battery) consists of runs with random faults
// that are not tailored to any bug. A mutant may also have a targeted run: flags and faults written
// to expose that bug. Whichever caught the mutant before is tried first, and a catch counts only if
// the unmodified code passes the same run or test.
//
// # Patch format
//
// The file name is the ID: the number of a bug in bugs.md, such as MS-01, or a few words. The
// header has one "key: value" per line. A line that begins with a space continues the previous one.
//
//   - breaks: the bug, in one sentence
//   - source: the id of a known bug, a row of broker/replication/masterslave/README.md, or own
//   - class: the anomaly classes that a broker mutant should cause
//   - mode: the replication mode for the standard seeds (default master-slave)
//   - workload: the workload for the standard seeds (default log)
//   - test: for a checker mutant, the test that must fail: -run PATTERN ./PACKAGE
//   - run: the flags of assay run for the targeted run
//   - missed: the reason why the mutant is expected to survive
//   - equivalent: the reason why the mutant is harmless
//
// Results call the targeted run "own run". If there is an ID.plan.json next to the patch, it is
// passed as --plan. Paths are relative to the repository root.
//
// The rest is a unified diff, as git diff -U1 writes it. Line numbers do not matter. The old lines
// of a hunk (those that begin with a space or a minus) must occur exactly once in the file. Give as
// little context as possible, so that the patch survives changes nearby.
//
// The patched program must compile, and the broker must start. Change only function bodies if you
// can: such mutants share one binary, and any other needs a build of its own.
//
// The Raft library can be patched, too: its files have paths that begin with
// b/github.com/hashicorp/raft/. The tool builds with a patched copy (-modfile). The module cache
// does not change.
//
// # Black-box fields in the JSON results
//
//   - black_box.by_battery, black_box.by_own_run: the number of mutants caught by a standard seed,
//     and by a targeted run
//   - black_box.searched_seeds: the number of standard seeds with -black-box, and otherwise 0
//   - black_box.unmodified, black_box.violations: the controls' verdicts, and the arguments of
//     those that are INVALID
//   - results[].black_box: how the mutant was caught, the seed, the anomaly classes, and the
//     further runs of a search; absent if no run caught it with event logs
package main
