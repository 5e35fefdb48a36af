// Command night runs everything that assay can test about its own broker, within a budget of time,
// and says what came of it. ci/nightly builds and starts it; docs/ci.md is its manual.
//
// A night is a list of items, and an item is one command: a part of the matrix, a few seeds, a part
// of the mutants, another try of what failed. plan.go says which items there are, and follows from
// nothing but the plan and the results so far. A result is a file that is there as a whole or not
// at all. So an interrupted night goes on where it was, shards need not know of each other, and the
// summary of a night, of a resumed one and of merged shards is the same reading of such files.
//
// It knows assay as other people's scripts do: by its exit codes and by the JSON that it prints.
package main
