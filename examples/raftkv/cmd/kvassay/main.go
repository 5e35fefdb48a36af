// Command kvassay is assay with the protocol raftkv, for hunts.
package main

import (
	"example.com/raftkv"

	"github.com/assay-project/assay/cli"
)

func main() {
	catalog := raftkv.Catalog
	catalog.Program = "kvassay" // the name in suggested commands
	cli.Main(catalog)
}
