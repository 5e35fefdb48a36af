// Command foreign is a node of a system that knows nothing of assay: a process of the environment
// local, or the program of an image made by others.
package main

import "github.com/assay-project/assay/harness/env/testdata/probe"

func main() { probe.Main() }
