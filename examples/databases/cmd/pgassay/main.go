// Command pgassay is assay with a client for PostgreSQL.
package main

import (
	"example.com/databases/postgres"

	"github.com/assay-project/assay/cli"
)

func main() {
	catalog := postgres.Catalog
	catalog.Program = "pgassay"
	cli.Main(catalog)
}
