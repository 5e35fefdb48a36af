// Command artemisassay is assay with a client for ActiveMQ Artemis.
package main

import (
	"example.com/queues/artemis"

	"github.com/assay-project/assay/cli"
)

func main() {
	catalog := artemis.Catalog
	catalog.Program = "artemisassay"
	cli.Main(catalog)
}
