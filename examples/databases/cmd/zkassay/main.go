// Command zkassay is assay with a client for ZooKeeper.
package main

import (
	"example.com/databases/zookeeper"

	"github.com/assay-project/assay/cli"
)

func main() {
	catalog := zookeeper.Catalog
	catalog.Program = "zkassay"
	cli.Main(catalog)
}
