// Command night runs the nightly tests within a time budget, and summarizes the results. ci/nightly
// builds and starts it, and ci/README.md documents it.
//
// A nightly run is a list of work items. Each item is one command: a shard of the matrix or the
// mutants, a hunt (a search over seeds with `assay hunt`), or the rerun of a failure. plan.go
// derives the items only from the plan and the results so far, and each result file is written
// atomically. An interrupted run can therefore be resumed, shards need no coordination, and the
// same code summarizes complete, resumed and merged runs.
//
// schedule.go divides the time, and verdict.go decides the exit code. Package memory tells new
// failures from earlier ones.
package main
