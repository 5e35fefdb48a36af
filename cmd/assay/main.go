// Command assay tests whether a replicated message broker loses acknowledged messages. The same
// binary also runs the nodes of the reference broker, and the agent inside a node's container.
package main

import (
	"github.com/assay-project/assay/cli"
	"github.com/assay-project/assay/systems"
)

func main() {
	cli.Main(systems.Catalog())
}
