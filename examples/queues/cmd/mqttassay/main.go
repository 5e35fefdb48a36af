// Command mqttassay is assay with a client for Mosquitto.
package main

import (
	"example.com/queues/mosquitto"

	"github.com/assay-project/assay/cli"
)

func main() {
	catalog := mosquitto.Catalog
	catalog.Program = "mqttassay"
	cli.Main(catalog)
}
