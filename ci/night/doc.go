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
//
// # Stages
//
// Real systems run first. The other stages share the rest of the budget, and their deadlines are
// cumulative, so unused time passes to the next stage. A run is short if the budgets of all its
// shards add up to less than six hours.
//
//	Stage                         Deadline in a full run  In a short run
//	reruns of earlier failures    10%                     5%
//	the matrix, simulated         30%                     9%
//	the matrix in containers      45%                     18%
//	the matrix in linux           55%                     24%
//	the mutants                   75%                     40%
//	the swarm, and reruns of up   100%                    100%
//	to four new failures
//
// At its deadline, a stage's matrix or mutant command is interrupted. Its finished tests count, and
// the summary lists the others as skipped. --resume repeats a command that Ctrl-C or a crash
// interrupted, unless that would discard a violation. After an interruption, a nightly run removes
// only the containers that it created.
//
// In the swarm, the modes take turns. Each shard's first hunt in a mode runs the decisive episodes
// and then random seeds, for one to two minutes. The episodes are omitted with --seeds, or if less
// than a minute is left for each mode. Later hunts run up to 140 seeds in up to ten minutes. The
// hunt that first finds a failure reruns and shrinks it. The seeds are derived from the date, or
// from --seed.
//
// # Rotation
//
// The matrix and the mutants are divided into parts, and the parts among the shards. In each
// environment, the matrix has 16 parts in a full run, and one for each row in a short run. The
// mutants have 8 and 32.
//
// Each stage continues where the previous night stopped, which it reads from the failure history.
// Without a history, the seed selects the first part. A part that the deadline interrupted goes
// first on the next night, unless it already had all of its stage's time. A stage that runs every
// night therefore reaches all of its parts in at most as many nights as it has parts. A part of the
// mutants begins with a random one, so an interruption does not always skip the same mutants.
//
// # Coverage in the summary
//
// For each mode, the summary reports how many combinations of settings, faults and states the swarm
// covered. index.html lists the pairs that it never covered. The summary also counts the runs of
// the swarm, and of each real system, that were not linearizable.
//
// The section "Invariants" sums, over all swarm seeds, how often each rule was checked, violated
// and exempted. Any other run that violated a rule counts once. The section also names the rules
// that were never checked and the exemptions that never applied. index.html has the swarm's counts
// for each mode.
package main
