// Command mutants is assay's mutation test. It introduces known bugs into the broker and the
// checkers, one at a time, and reports which are caught.
//
// A mutant is a patch in a subdirectory; README.md describes the format. It is applied to copies of
// the files and built with `go build -overlay`, so the working tree never changes.
//
// A checker mutant is caught if a Go test fails. A broker mutant is caught if a simulated run
// violates a guarantee. The standard seed set (flag -battery) consists of runs with random faults
// that are not tailored to any bug. A mutant may also have a targeted run: flags and faults written
// to expose that bug. Whichever caught the mutant before is tried first, and a catch counts only if
// the unmodified code passes the same run or test.
package main
